package class

import (
	"sort"
	"strconv"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// SizeFor returns the size of a new volume. It raises the required size to the filesystem's
// minimum, and rounds the result up to a multiple of the block size.
//
// If r has no required size, SizeFor uses the default size or r.LimitBytes, whichever is
// smaller. It returns fault.Range if no valid size is within the limit.
func SizeFor(p Params, caps []volume.Capability, r volume.Range) (int64, error) {
	least, why := p.MinSize(caps)
	block := p.BlockBytes()
	if r.RequiredBytes > volume.MaxBytes {
		return 0, fault.New(fault.Range, "the requested %s exceeds the maximum volume size of %s", volume.Size(r.RequiredBytes), volume.Size(volume.MaxBytes))
	}
	size := RoundUp(max(r.RequiredBytes, least), block)
	if r.RequiredBytes == 0 {
		size = max(size, volume.DefaultBytes)
		if r.LimitBytes > 0 {
			size = min(size, max(r.LimitBytes/block*block, least))
		}
	}
	if !r.Contains(size) {
		return 0, fault.New(fault.Range, "the smallest possible size is %s (the block size is %s, and at least %s is needed for %s), which is above the limit of %s",
			volume.Size(size), volume.Size(block), volume.Size(least), why, volume.Size(r.LimitBytes))
	}
	return size, nil
}

// MinSize returns the minimum volume size, rounded up to a multiple of the block size. The second
// result is for error messages. It names the cause of this minimum, for example "xfs".
func (p Params) MinSize(caps []volume.Capability) (int64, string) {
	least, why := volume.MinBytes, "a volume"
	if p.Kind() == volume.Disk {
		for _, c := range caps {
			if c.Type != volume.Mount {
				continue
			}
			if n, _ := volume.MinFilesystemBytes(p.FSTypeOf(c)); n > least {
				least, why = n, p.FSTypeOf(c)
			}
		}
	}
	return RoundUp(least, p.BlockBytes()), why
}

// MaxSize returns the size of the largest volume that can be created. A thick volume must
// fit in the available space, but a thin volume can be larger.
func (p Params) MaxSize(available int64) int64 {
	switch {
	case p.Thin:
		return volume.MaxBytes
	case p.Kind() == volume.Filesystem:
		return min(available, volume.MaxBytes)
	}
	block := p.BlockBytes()
	// Find the largest number of blocks whose reservation fits.
	blocks := sort.Search(int(min(available, volume.MaxBytes)/block), func(n int) bool {
		return p.Reservation(int64(n+1)*block) > available
	})
	return int64(blocks) * block
}

// Reservation returns the space that a volume of the given size reserves.
func (p Params) Reservation(bytes int64) int64 {
	switch {
	case p.Thin:
		return 0
	case p.Kind() == volume.Filesystem:
		return bytes
	}
	return zvolReservation(bytes, max(p.BlockBytes(), 1), max(ParseBytes(p.ZFS["copies"]), 1))
}

// zvolReservation returns the space that ZFS reserves for the data and metadata of a thick
// zvol. It follows zvol_volsize_to_reservation in libzfs_dataset.c, which assumes one more
// copy of the metadata than of the data. On raidz the result is an underestimate, because
// small blocks have additional overhead there.
func zvolReservation(bytes, block, copies int64) int64 {
	const (
		indirectBytes = 128 << 10
		pointers      = 1 << 10 // number of block pointers in one indirect block
		maxCopies     = 3
	)
	metadata := int64(7) // ZFS starts this count at 7 blocks, for the levels of the dnode
	for n := bytes / block; n > 1; {
		n = (n + pointers - 1) / pointers
		metadata += n
	}
	return bytes*copies + metadata*indirectBytes*min(copies+1, maxCopies)
}

// FSTypeOf returns the capability's filesystem type, or else the fsType parameter.
func (p Params) FSTypeOf(c volume.Capability) string {
	if c.FSType != "" {
		return c.FSType
	}
	return p.FSType
}

// BlockBytes returns the granularity of the volume size. A volsize must be a multiple of
// volblocksize, but a quota can have any value.
func (p Params) BlockBytes() int64 {
	if p.Kind() == volume.Disk {
		return parseBlockSize(p.ZFS["volblocksize"])
	}
	return 1
}

// RoundUp returns the smallest multiple of block that is at least n.
func RoundUp(n, block int64) int64 { return (n + block - 1) / block * block }

// SizeSpec returns the size and reservation for a new dataset.
func SizeSpec(p Params, bytes int64) zfs.Spec {
	if p.Kind() == volume.Disk {
		return zfs.Spec{VolumeBytes: bytes, Thin: p.Thin}
	}
	return zfs.Spec{Properties: SizeSettings(p, bytes)}
}

// SizeSettings returns the properties that set the size and reservation of an existing
// dataset. The size is set before the reservation, because ZFS refuses a reservation that
// exceeds the quota.
//
// A thick zvol gets refreservation=auto, which makes ZFS also reserve space for metadata
// (zfsprops(7)). Setting volsize alone is not enough: ZFS would adjust the reservation only
// if it already had the automatic value.
func SizeSettings(p Params, bytes int64) []zfs.Setting {
	n := strconv.FormatInt(bytes, 10)
	if p.Kind() == volume.Disk {
		list := []zfs.Setting{{Name: "volsize", Value: n}}
		if !p.Thin {
			list = append(list, zfs.Setting{Name: "refreservation", Value: "auto"})
		}
		return list
	}
	list := []zfs.Setting{{Name: "refquota", Value: n}}
	if !p.Thin {
		list = append(list, zfs.Setting{Name: "refreservation", Value: n})
	}
	return list
}

// SizeOf returns the current size of a volume's dataset.
func SizeOf(d zfs.Dataset) int64 {
	if d.Type() == zfs.Volume {
		return d.Bytes("volsize")
	}
	return d.Bytes("refquota")
}

// ParseBytes parses a byte count. It returns -1 if s is not a number.
func ParseBytes(s string) int64 {
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil {
		return -1
	}
	return n
}
