package mount

import (
	"encoding/binary"
	"math"
	"testing"
)

func TestXFSIsTrimmedByAllocationGroup(t *testing.T) {
	header := xfsHeader(1 << 20)
	if got, err := xfsGroupBytes(header); got != 128<<20 || err != nil {
		t.Errorf("got %d, %v", got, err)
	}
	for _, groupBlocks := range []uint32{0, 1, math.MaxUint32} {
		binary.BigEndian.PutUint32(header[84:], groupBlocks)
		if got, err := xfsGroupBytes(header); err == nil {
			t.Errorf("groups of %d blocks give steps of %d bytes", groupBlocks, got)
		}
	}
}
