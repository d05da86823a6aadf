package stagerecord

import (
	"strings"

	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// recordVersion is the version of the record format. Increase it whenever a format change
// could make an older daemon misread a record.
const recordVersion = 1

// Stage is the persistent state of one volume at one staging path. The node writes it before
// staging changes anything on the host, and removes it as the last step of unstaging.
// The record contains no secrets or mount flags.
type Stage struct {
	Version     int           `json:"version"`
	VolumeID    string        `json:"volumeID"`
	StagingPath string        `json:"stagingPath"`
	Protocol    string        `json:"protocol"`
	Target      attach.Target `json:"target"`
	Type        string        `json:"type"`
	// FSType is the requested filesystem type, or "nfs" for an NFS volume and "zfs" for a local dataset.
	FSType string `json:"fsType,omitempty"`
	// ReadOnly is true if the access mode, the publish context or a mount option requires a
	// read-only mount.
	ReadOnly bool `json:"readOnly,omitempty"`
	// WriteProtected is true if the controller exported the volume read-only.
	WriteProtected bool `json:"writeProtected,omitempty"`
	// MarksFormatted is true if the driver that wrote this record tracks formatted disks in
	// FormattedDir. Older versions of the driver did not.
	MarksFormatted bool `json:"marksFormatted,omitempty"`
	// Generation is the generation that the pool had when the volume was attached.
	Generation uint64 `json:"generation,omitempty"`
	// IsRenewing is true if the node has begun to replace the stage by itself. The orchestrator considers such
	// a volume staged, so the next Publish call must finish that work.
	IsRenewing bool `json:"renewing,omitempty"`

	// Source is the source of an NFS volume as it appears in the mount table.
	Source string `json:"source,omitempty"`
	// Major and Minor identify the attached block device. They are valid only while Boot is the
	// current boot ID.
	Boot  string `json:"boot,omitempty"`
	Major int    `json:"major,omitempty"`
	Minor int    `json:"minor,omitempty"`
}

// Pool returns the name of the volume's pool.
func (r *Stage) Pool() string {
	pool, _, _ := strings.Cut(r.VolumeID, "/")
	return pool
}

// Kind returns the kind of the volume, or zero if its protocol is unknown.
func (r *Stage) Kind() volume.Kind { return volume.KindOf(r.Protocol) }

// IsLocalDataset reports whether the volume is a filesystem that the node mounts from its own pool.
func (r *Stage) IsLocalDataset() bool { return r.Target.IsLocal() && r.Kind() == volume.Filesystem }

// IsEndedBy reports whether a publication proves that the stage's access has ended. A node has at most one publication
// of a volume, so each later one does. The controller ends a local volume's use itself.
func (r *Stage) IsEndedBy(id volume.PublicationID) bool {
	return !r.Target.IsLocal() && r.Target.Publication < id
}

// IsBlock reports whether the volume is staged as a raw device.
func (r *Stage) IsBlock() bool { return r.Type == volume.Block.String() }

// IsSameVolume reports whether the two records refer to the same disk or export. It ignores
// the publication, and the portal and server addresses, because a volume's address can change.
func (r *Stage) IsSameVolume(other *Stage) bool {
	return r.Protocol == other.Protocol && r.Target.IsSameVolume(other.Target)
}

// ConflictingField returns the name of the first field in which two stage records conflict, or
// "" if they agree. Access modes need no comparison. For staging, the access mode only decides
// whether the mount is read-only, and ReadOnly covers that.
func (r *Stage) ConflictingField(other *Stage) string {
	switch {
	case r.Protocol != other.Protocol:
		return "protocol"
	case r.Target.Share != other.Target.Share:
		return "share"
	case !r.IsSameVolume(other):
		return "serial"
	case r.Type != other.Type:
		return "access type"
	case r.FSType != other.FSType:
		return "fs type"
	case r.ReadOnly != other.ReadOnly:
		return "readonly"
	}
	return ""
}

// Publish describes a volume that is published at a target path. It stores details
// that the mount table does not show. The record is written before the bind mount and
// removed after the unmount. A record without a mount is stale.
type Publish struct {
	Version    int               `json:"version"`
	VolumeID   string            `json:"volumeID"`
	TargetPath string            `json:"targetPath"`
	Type       string            `json:"type"`
	Mode       volume.AccessMode `json:"mode"`
	FSType     string            `json:"fsType,omitempty"`
	ReadOnly   bool              `json:"readOnly,omitempty"`
	// DeviceReadOnly is true if this publication set the block device's read-only flag, which
	// Unpublish must clear.
	DeviceReadOnly bool `json:"deviceReadOnly,omitempty"`
	// Publication is that of the stage at the time of the bind mount.
	Publication volume.PublicationID `json:"publication,omitempty"`
	// Boot, Major, Minor and Root identify the source of the bind mount. Root is empty for a
	// block volume.
	Boot  string `json:"boot"`
	Major int    `json:"major"`
	Minor int    `json:"minor"`
	Root  string `json:"root,omitempty"`
}

// IsBlock reports whether the volume is published as a raw device.
func (r *Publish) IsBlock() bool { return r.Type == volume.Block.String() }

// ConflictingField returns the name of the first field in which two publish records differ,
// or "" if they agree. The volume and publish contexts are not compared, because
// orchestrators add pod details to them. The staging path is not compared, because an
// orchestrator upgrade can change it while the volume is published.
func (r *Publish) ConflictingField(other *Publish) string {
	switch {
	case r.Type != other.Type:
		return "access type"
	case r.Mode.Canonical() != other.Mode.Canonical():
		return "access mode"
	case r.FSType != other.FSType:
		return "fs type"
	case r.ReadOnly != other.ReadOnly:
		return "readonly"
	}
	return ""
}
