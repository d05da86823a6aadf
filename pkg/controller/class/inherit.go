package class

import (
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Inherit copies the encryption, the block size and the filesystem type of the source to p,
// because a clone must have the same values as its source. It does not overwrite a value
// that the request sets explicitly.
func (p Params) Inherit(from Params, given map[string]string) Params {
	p.inheritEncryption(from.Encryption, given)
	if p.Kind() != volume.Disk || from.Kind() != volume.Disk {
		return p
	}
	if given["zfs.volblocksize"] == "" {
		p.ZFS = Merge(p.ZFS, map[string]string{"volblocksize": from.ZFS["volblocksize"]})
	}
	if given["fsType"] == "" {
		p.FSType = from.FSType
	}
	return p
}
