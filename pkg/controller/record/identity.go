package record

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// ExportIDOf returns the identity under which a volume is exported. It is the volume's UUID, unless the
// volume has gone through a promotion or a rebind. Nodes then must not take it for the disk that they have mounted.
func ExportIDOf(d zfs.Dataset) string {
	uuid := UUIDOf(d)
	generation, promoted := d.Own(volume.PropGeneration)
	if !promoted || !volume.ValidUUID(uuid) {
		return uuid
	}
	return deriveID(uuid, generation)
}

// deriveID returns a hash in the form of a UUID.
func deriveID(uuid, variant string) string {
	sum := sha256.Sum256([]byte(uuid + "/" + variant))
	return hex.EncodeToString(sum[:16])
}

// FilesystemIDOf returns the ID in a volume's NFS file handles, or "" if ZFS provides that ID.
// A received ID does not count, because a restored backup must not serve the mounts of its original.
func FilesystemIDOf(d zfs.Dataset) string {
	stored, _ := d.Local(volume.PropFilesystemID)
	if id, uuid, _ := strings.Cut(stored, "/"); uuid == UUIDOf(d) && volume.ValidUUID(id) {
		return id
	}
	return ""
}

// FilesystemIDSetting returns the property that stores the ID of a filesystem. The value includes the
// volume's UUID, so that no other volume can use the ID.
func FilesystemIDSetting(id, uuid string) zfs.Setting {
	return zfs.Setting{Name: volume.PropFilesystemID, Value: id + "/" + uuid}
}

// NewIdentity returns the properties that give a volume a target name, a serial, passwords and file handles that
// no node has used. generation must be new for the volume.
func NewIdentity(d zfs.Dataset, generation string) (list []zfs.Setting, err error) {
	// Nodes remember formatted disks by their serial, which changes. No node may resume a mkfs without that memory.
	if content, stored := StoredContent(d); stored {
		content.Formatter, content.Zeroed = "", false
		list, err = content.ChangedSettings(d)
	}
	if d.Type() == zfs.Filesystem {
		list = append(list, FilesystemIDSetting(volume.NewUUID(), UUIDOf(d)))
	}
	return append(list, zfs.Setting{Name: volume.PropGeneration, Value: generation}), err
}
