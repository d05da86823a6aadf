package verify

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// disk is a disk below DRBD. Reads must be aligned to blockBytes.
type disk interface {
	io.ReaderAt
	io.Seeker
	io.Closer
}

// directFile bypasses the page cache, as DRBD's writes do.
type directFile struct{ *os.File }

func openDisk(path string) (disk, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECT, 0)
	return directFile{f}, err
}

func (f directFile) ReadAt(p []byte, offset int64) (int, error) {
	aligned, err := unix.Mmap(-1, 0, len(p), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return 0, err
	}
	n, err := f.File.ReadAt(aligned, offset)
	copy(p, aligned[:n])
	return n, errors.Join(err, unix.Munmap(aligned))
}

// The last block of a disk is struct meta_data_on_disk (drivers/block/drbd/drbd_main.c).
const (
	magicField       = 60
	bitmapField      = 76
	bytesPerBitField = 80
	attachedMagic    = 0x8374026c
)

// bitmap reads the marks that DRBD has stored for differing blocks. The kernel logs them too, but
// its log can overflow.
type bitmap struct {
	disk        disk
	offsetBytes int64
	// blocks is the size of the DRBD device.
	blocks int64
}

func findBitmap(d disk) (bitmap, error) {
	size, err := d.Seek(0, io.SeekEnd)
	if err != nil {
		return bitmap{}, err
	}
	header, at := make([]byte, blockBytes), (size/blockBytes-1)*blockBytes
	if _, err := d.ReadAt(header, at); err != nil {
		return bitmap{}, fmt.Errorf("cannot read DRBD's metadata: %w", err)
	}
	field := func(offset int) uint32 { return binary.BigEndian.Uint32(header[offset:]) }
	b := bitmap{d, at + int64(int32(field(bitmapField)))*sectorBytes, int64(binary.BigEndian.Uint64(header) / (blockBytes / sectorBytes))}
	if field(magicField) != attachedMagic || field(bytesPerBitField) != blockBytes ||
		b.blocks == 0 || b.blocks > b.offsetBytes/blockBytes || b.offsetBytes >= at {
		return bitmap{}, errors.New("cannot find DRBD's metadata at the end of the disk")
	}
	return b, nil
}

// marked returns the marked blocks of a span.
func (b bitmap) marked(s span) ([]int64, error) {
	const pageBits = blockBytes * 8
	first, end := s.start/pageBits*pageBits, min(s.end, b.blocks)
	pages := newBlockSet((end - first + pageBits - 1) / pageBits * pageBits)
	if _, err := b.disk.ReadAt(pages, b.offsetBytes+first/8); err != nil {
		return nil, fmt.Errorf("cannot read DRBD's bitmap: %w", err)
	}
	var blocks []int64
	for block := s.start; block < end; block++ {
		if pages.has(block - first) {
			blocks = append(blocks, block)
		}
	}
	return blocks, nil
}
