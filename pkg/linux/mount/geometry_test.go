package mount

import (
	"encoding/binary"
	"testing"

	"pgregory.net/rapid"

	"github.com/tarn-csi/tarn/pkg/linux/mount/diskio"
)

// extHeader returns the start of an ext4 filesystem with 4 KiB blocks, 512 blocks
// of inodes in a group, and 127 reserved descriptor blocks.
func extHeader(blocks uint64) *[diskio.HeaderBytes]byte {
	var header [diskio.HeaderBytes]byte
	for at, value := range map[int]uint32{
		0x4: uint32(blocks), 0x18: 2, 0x20: 32768, 0x28: 8192, 0x38: 0xef53, 0x58: 256,
		0x60: 0x80, 0x64: 1, 0xce: 127, 0xfe: 64, 0x150: uint32(blocks >> 32),
	} {
		binary.LittleEndian.PutUint32(header[1024+at:], value)
	}
	return &header
}

// xfsHeader returns the start of an XFS filesystem with 4 KiB blocks.
func xfsHeader(blocks uint64) *[diskio.HeaderBytes]byte {
	header := [diskio.HeaderBytes]byte{'X', 'F', 'S', 'B'}
	binary.BigEndian.PutUint32(header[4:], 4096)
	binary.BigEndian.PutUint64(header[8:], blocks)
	binary.BigEndian.PutUint32(header[84:], 32768)
	return &header
}

func TestGeometryOmitsOnlyASmallTail(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		blocks, device := rapid.Uint64Range(1, 1<<34).Draw(t, "blocks"), rapid.Uint64Range(1, 1<<30).Draw(t, "device")*16
		ext, extErr := extGeometry(extHeader(blocks), device*4096)
		xfs, xfsErr := xfsGeometry(xfsHeader(blocks), device*4096)
		if extErr != nil || xfsErr != nil {
			t.Fatal(extErr, xfsErr)
		}
		for _, g := range []Geometry{ext, xfs} {
			if tail := device % 32768; g.Blocks != blocks || g.Possible != device && (g.Possible != device-tail || tail > 9000) {
				t.Fatalf("%+v", g)
			}
		}
	})
}

func FuzzGeometry(f *testing.F) {
	f.Add(extHeader(256)[:], uint64(1<<30))
	f.Add(xfsHeader(256)[:], uint64(1<<30))
	f.Fuzz(func(t *testing.T, data []byte, deviceBytes uint64) {
		var header [diskio.HeaderBytes]byte
		copy(header[:], data)
		for _, parse := range []func(*[diskio.HeaderBytes]byte, uint64) (Geometry, error){extGeometry, xfsGeometry} {
			if g, err := parse(&header, deviceBytes); err == nil && g.Possible > deviceBytes {
				t.Errorf("%+v exceeds %d bytes", g, deviceBytes)
			}
		}
	})
}
