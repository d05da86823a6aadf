package mount

import "testing"

func TestProbeFindsRemainsBehindAZeroedHeader(t *testing.T) {
	for name, c := range map[string]struct{ size, offset int64 }{
		"journal of a small ext4":  {64 * mib, 4*mib + 256<<10},
		"backup superblock of ext": {1000 * mib, 128 * mib},
		"second superblock of xfs": {323 * mib, 323 * mib / 4},
	} {
		w := newFakeTools(t)
		device := w.volume(t, c.size)
		put(t, device, "x", c.offset)
		if got, err := w.filesystems().Probe(t.Context(), device); err != nil || got.Blank {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}
}
