package directory

import (
	"errors"
	"io/fs"
	"strconv"
)

// VisibleZpools returns the GUIDs of the ZFS pools of which this host sees a disk, whether imported or not. root is the host's
// root directory. udev links each disk by its UUID, and that of a pool's disk is the pool's GUID as a decimal number
// (libblkid/src/superblocks/zfs.c in util-linux). The result lacks a pool that was created after udev had probed its disks.
func VisibleZpools(root fs.FS) (guids []string, _ error) {
	links, err := fs.ReadDir(root, "dev/disk/by-uuid")
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, link := range links {
		if _, err := strconv.ParseUint(link.Name(), 10, 64); err == nil {
			guids = append(guids, link.Name())
		}
	}
	return guids, err
}
