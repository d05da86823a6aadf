package record

import (
	"encoding/json"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// RollbackMark holds the size and reservation of a zvol during a rollback to a smaller snapshot.
// ZFS gives the zvol the snapshot's size, but keeps the user properties.
type RollbackMark struct {
	SizeBytes     int64 `json:"sizeBytes"`
	ReservedBytes int64 `json:"reservedBytes,omitempty"`
}

// ReadRollbackMark returns nil unless d is a zvol with a valid mark.
func ReadRollbackMark(d zfs.Dataset) *RollbackMark {
	var m RollbackMark
	raw, marked := d.Own(volume.PropRollback)
	if !marked || d.Type() != zfs.Volume || json.Unmarshal([]byte(raw), &m) != nil || m.SizeBytes <= 0 {
		return nil
	}
	return &m
}

// NewRollbackMark returns the mark that keeps the volume's size and reservation. It includes those of
// an earlier rollback that was interrupted.
func (r *Volume) NewRollbackMark() *RollbackMark {
	m := &RollbackMark{SizeBytes: r.SizeBytes, ReservedBytes: r.Dataset.Bytes("refreservation")}
	if r.Rollback != nil {
		m.ReservedBytes = max(m.ReservedBytes, r.Rollback.ReservedBytes)
	}
	return m
}

// Setting returns the property that stores m.
func (m *RollbackMark) Setting() (zfs.Setting, error) { return jsonSetting(volume.PropRollback, m) }
