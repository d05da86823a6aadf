package record

import (
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// HiddenSnapshot is an internal snapshot that is destroyed once it is no longer needed.
type HiddenSnapshot struct {
	// Name is the full name.
	Name string
	// Volume is the ID of the snapshot's volume, which may have been deleted.
	Volume volume.ID
}

// UUID returns the part of the snapshot name after its prefix.
func (h HiddenSnapshot) UUID() string { return h.Name[strings.LastIndexByte(h.Name, '.')+1:] }

// IsHiddenName reports whether name has the prefix of a hidden snapshot.
func IsHiddenName(name string) bool {
	for _, mark := range []string{DeletedPrefix, ClonePrefix, CopyPrefix, RoundPrefix, BackupPrefix} {
		if strings.HasPrefix(name, mark) {
			return true
		}
	}
	return false
}

// IsForeignSnapshot reports whether another tool created a snapshot.
func IsForeignSnapshot(d zfs.Dataset) bool {
	_, name, _ := zfs.CutSnapshot(d.Name)
	return !IsMarked(d) && !IsHiddenName(name) && !IsScheduled(name)
}

// IsRoundSnapshot reports whether a full name is that of a round's snapshot.
func IsRoundSnapshot(full string) bool { return strings.Contains(full, "@"+RoundPrefix) }

// IsRoundBookmark reports whether a full name is that of the bookmark of a round's snapshot.
func IsRoundBookmark(full string) bool { return strings.Contains(full, "#"+RoundPrefix) }

// IsBackupSnapshot reports whether a full name is that of a backup's temporary snapshot.
func IsBackupSnapshot(full string) bool { return strings.Contains(full, "@"+BackupPrefix) }

// IsAutomatic reports whether a round, a backup or a schedule manages the snapshot with this full name.
// The index and the sweep ignore such snapshots.
func IsAutomatic(full string) bool {
	return IsRoundSnapshot(full) || IsBackupSnapshot(full) || IsScheduled(full)
}

// EndsWithVolume reports whether a snapshot is destroyed together with its volume.
func EndsWithVolume(d zfs.Dataset) bool {
	return IsAutomatic(d.Name) && len(d.Clones()) == 0 && d.Bytes("userrefs") == 0
}
