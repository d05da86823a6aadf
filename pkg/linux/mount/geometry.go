package mount

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"

	"github.com/tarn-csi/tarn/pkg/linux/mount/diskio"
)

// Geometry contains the current and the maximum size of a filesystem. Both sizes are in
// filesystem blocks. The zero value means that the sizes are unknown.
type Geometry struct {
	// Blocks is the current size. Possible is the largest size that fits on the device.
	Blocks, Possible uint64
}

// FillsDevice reports whether the filesystem is known to have no room to grow.
func (g Geometry) FillsDevice() bool { return g != Geometry{} && g.Possible <= g.Blocks }

// parseGeometry computes the geometry of a filesystem from the start of its device.
func parseGeometry(fsType string, header *[diskio.HeaderBytes]byte, deviceBytes int64) (Geometry, error) {
	switch fsType {
	case "ext3", "ext4":
		return extGeometry(header, uint64(deviceBytes))
	case "xfs":
		return xfsGeometry(header, uint64(deviceBytes))
	}
	return Geometry{}, fmt.Errorf("filesystem type %s is not supported; only ext4, ext3 and xfs can grow", fsType)
}

var errSuperblock = errors.New("the superblock is not valid")

// extGeometry computes the current and maximum size of an ext filesystem from its superblock
// (struct ext4_super_block in the kernel's fs/ext4/ext4.h).
//
// The maximum can be a few MiB less than the device size. The reason is that mke2fs and
// resize2fs omit the last block group if it would have almost no room for data (e2fsprogs,
// adjust_new_size).
func extGeometry(header *[diskio.HeaderBytes]byte, deviceBytes uint64) (Geometry, error) {
	const (
		magic         = 0xef53
		incompat64bit = 0x80
		roSparseSuper = 0x1
		maxLogBlock   = 6
		minDataBlocks = 50
	)
	super := header[1024:]
	u16 := func(at int) uint64 { return uint64(binary.LittleEndian.Uint16(super[at:])) }
	u32 := func(at int) uint64 { return uint64(binary.LittleEndian.Uint32(super[at:])) }
	blocks, firstBlock, logBlock, groupBlocks, groupInodes := u32(0x4), u32(0x14), u32(0x18), u32(0x20), u32(0x28)
	inodeBytes, incompat, roCompat, reservedGDT := u16(0x58), u32(0x60), u32(0x64), u16(0xce)
	if u16(0x38) != magic || logBlock > maxLogBlock || groupBlocks == 0 {
		return Geometry{}, errSuperblock
	}
	blockBytes, descriptorBytes := uint64(1024)<<logBlock, uint64(32)
	if incompat&incompat64bit != 0 {
		blocks |= u32(0x150) << 32
		descriptorBytes = u16(0xfe)
	}
	possible := (deviceBytes - deviceBytes%uint64(os.Getpagesize())) / blockBytes
	if possible <= firstBlock+groupBlocks {
		return Geometry{blocks, possible}, nil
	}
	inBlocks := func(bytes uint64) uint64 { return (bytes + blockBytes - 1) / blockBytes }
	lastGroup, tail := (possible-firstBlock)/groupBlocks, (possible-firstBlock)%groupBlocks
	metadata := 2 + inBlocks(groupInodes*inodeBytes) // two bitmaps and the inode table
	if roCompat&roSparseSuper == 0 || hasBackupSuperblock(lastGroup) {
		metadata += 1 + inBlocks((lastGroup+1)*descriptorBytes) + reservedGDT
	}
	if tail < metadata+minDataBlocks {
		possible -= tail
	}
	return Geometry{blocks, possible}, nil
}

// hasBackupSuperblock reports whether an ext block group contains a backup of the
// superblock. This is the case if the group's index is a power of 3, 5 or 7.
func hasBackupSuperblock(group uint64) bool {
	for _, base := range []uint64{3, 5, 7} {
		power := uint64(1)
		for power < group {
			power *= base
		}
		if power == group {
			return true
		}
	}
	return false
}

// xfsGeometry computes the current and maximum size of an XFS filesystem from its superblock
// (struct xfs_dsb in the kernel's fs/xfs/libxfs/xfs_format.h). Like the kernel, it omits the
// last allocation group if that group would be smaller than XFS_MIN_AG_BLOCKS.
func xfsGeometry(header *[diskio.HeaderBytes]byte, deviceBytes uint64) (Geometry, error) {
	const minGroupBlocks = 64
	be := binary.BigEndian
	blockBytes, blocks, groupBlocks := uint64(be.Uint32(header[4:])), be.Uint64(header[8:]), uint64(be.Uint32(header[84:]))
	if string(header[:4]) != "XFSB" || blockBytes == 0 || groupBlocks == 0 {
		return Geometry{}, errSuperblock
	}
	possible := deviceBytes / blockBytes
	if tail := possible % groupBlocks; tail < minGroupBlocks {
		possible -= tail
	}
	return Geometry{blocks, possible}, nil
}
