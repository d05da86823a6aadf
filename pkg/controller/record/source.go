package record

import (
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Source is the stored form of a volume.Source.
type Source struct {
	// Snapshot and Volume contain the source ID from the CreateVolume request. Only one of them
	// is set.
	Snapshot string `json:"snapshot,omitempty"`
	Volume   string `json:"volume,omitempty"`
	// Origin is the UUID of the source volume. It is set only for a linked clone, which shares
	// blocks with its source.
	Origin string `json:"origin,omitempty"`
	// GUID identifies the ZFS snapshot from which a full copy was made.
	GUID string `json:"guid,omitempty"`
}

// Setting returns the property that stores s.
func (s Source) Setting() (zfs.Setting, error) { return jsonSetting(volume.PropSource, s) }

// Requested returns the source as the request named it.
func (s Source) Requested() volume.Source {
	return volume.Source{SnapshotID: s.Snapshot, VolumeID: s.Volume}
}
