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

func TestTrimStepDependsOnTheFilesystem(t *testing.T) {
	const deviceBytes = 512 * mib
	for fsType, stepBytes := range map[string]int64{"ext4": 1 << 30, "xfs": 128 * mib} {
		w := newFakeTools(t)
		f, device := w.mounted(t, mountedLine)
		put(t, w.volume(t, deviceBytes), string(xfsHeader(deviceBytes / 4096)[:]), 0)
		if got, err := f.PlanTrim(ctx, Info{Source: device, FSType: fsType}); got != (TrimPlan{stepBytes, deviceBytes}) || err != nil {
			t.Errorf("%s: got %+v, %v", fsType, got, err)
		}
	}
}
