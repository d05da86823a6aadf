package volume

import "slices"

const mib = 1 << 20

// DefaultFilesystem is the filesystem type of an iSCSI volume if the request specifies no
// type. This value must not change. It is stored with each volume, so after a change a
// repeated CreateVolume request would no longer match the existing volume.
const DefaultFilesystem = "ext4"

// DiskFilesystems returns the filesystem types that a node can create. btrfs is not
// supported, because a cloned volume has the same filesystem ID as its source, and the
// kernel would confuse the two filesystems.
func DiskFilesystems() []string { return []string{"ext4", "ext3", "xfs"} }

// minBytes maps each filesystem type to its minimum device size.
//
// ext3 and ext4 need 2048 blocks of 4 KiB, because mke2fs creates no journal on a smaller
// device (lib/ext2fs, ext2fs_default_journal_size). xfs needs 300 MiB, because mkfs.xfs 5.19
// and later refuse a smaller device (mkfs/xfs_mkfs.c, validate_supported).
var minBytes = map[string]int64{
	"ext3": 8 * mib,
	"ext4": 8 * mib,
	"xfs":  300 * mib,
}

// MinFilesystemBytes returns the smallest size in bytes for a filesystem type, and false
// for a type that is not known.
func MinFilesystemBytes(fsType string) (int64, bool) {
	n, ok := minBytes[fsType]
	return n, ok
}

// IsDiskFilesystem reports whether a node can create this filesystem type.
func IsDiskFilesystem(fsType string) bool { return slices.Contains(DiskFilesystems(), fsType) }

// IsNFSFilesystem reports whether a filesystem type names NFS.
func IsNFSFilesystem(fsType string) bool { return fsType == "nfs" || fsType == "nfs4" }

// ignoredByNFS lists the filesystem types that are ignored in a request for an NFS volume.
// An orchestrator might send one of these types as its default.
var ignoredByNFS = []string{"ext2", "ext3", "ext4", "xfs", "btrfs", "f2fs", "zfs", "ntfs"}

// NFSAccepts reports whether an NFS volume can serve a request with this fs_type.
// Disk filesystem types are accepted and ignored, because older Kubernetes
// sidecars send ext4 for every volume that has no type.
func NFSAccepts(fsType string) bool {
	return fsType == "" || IsNFSFilesystem(fsType) || slices.Contains(ignoredByNFS, fsType)
}
