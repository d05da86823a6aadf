package mount

import (
	"context"
	"errors"
	"os"
	"slices"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

func (w fakeTools) mounted(t *testing.T, line string) (*Filesystems, string) {
	t.Helper()
	device := w.volume(t, mib)
	put(t, device, string(extHeader(128)[:]), 0)
	w.add("mountinfo", line)
	f := w.filesystems()
	f.number = func(d string) (int, int, bool) { return 8, 16, d == device }
	f.blocks = func(path string) (uint64, error) {
		if path != "/g" {
			return 0, os.ErrNotExist
		}
		return uint64(len(w.get("blocks"))), nil
	}
	return f, device
}

const mountedLine = "40 1 8:16 / /g rw,relatime - ext4 /dev/sdb rw"

func TestGrow(t *testing.T) {
	for mode, want := range map[string]bool{"": true, "full": false} {
		w := newFakeTools(t)
		f, device := w.mounted(t, mountedLine)
		w.set("resize2fs.mode", mode)
		if grew, err := f.Grow(ctx, device, "/g", Geometry{}); err != nil || grew != want {
			t.Errorf("%q: %v, %v", mode, grew, err)
		}
		if got := w.calls("resize2fs"); !slices.Equal(got, []string{"resize2fs " + device}) {
			t.Errorf("%q: started %q", mode, got)
		}
	}
}

func TestGrowSkipsReadOnlyMounts(t *testing.T) {
	w := newFakeTools(t)
	f, device := w.mounted(t, "40 1 8:16 / /g ro,relatime - ext4 /dev/sdb ro")
	if grew, err := f.Grow(ctx, device, "/g", Geometry{}); err != nil || grew || w.get("calls") != "" {
		t.Errorf("%v, %v, started %s", grew, err, w.get("calls"))
	}
}

func TestGrowRejectsAnUnmountedDevice(t *testing.T) {
	w := newFakeTools(t)
	f, device := w.mounted(t, "40 1 8:32 / /g rw,relatime - ext4 /dev/sdc rw")
	for _, path := range []string{"/g", "/elsewhere"} {
		if _, err := f.Grow(ctx, device, path, Geometry{}); !errors.Is(err, fault.Precondition) {
			t.Errorf("%s: %v", path, err)
		}
	}
	if w.get("calls") != "" {
		t.Errorf("started %s", w.get("calls"))
	}
}

func TestGrowFailsOnAnUnreadableDisk(t *testing.T) {
	w := newFakeTools(t)
	w.set("disk.mode", "fail at 0")
	f, device := w.mounted(t, mountedLine)
	if grew, err := f.Grow(ctx, device, "/g", Geometry{}); !errors.Is(err, fault.Unavailable) || grew {
		t.Errorf("%v, %v", grew, err)
	}
}

func TestGrowFailures(t *testing.T) {
	w := newFakeTools(t)
	f, device := w.mounted(t, mountedLine)
	w.set("resize2fs.mode", "fail")
	if _, err := f.Grow(ctx, device, "/g", Geometry{}); !errors.Is(err, fault.Unavailable) {
		t.Error(err)
	}
	w.set("resize2fs.mode", "hang")
	short := w.untilHung(t)
	if _, err := f.Grow(short, device, "/g", Geometry{}); !errors.Is(err, context.DeadlineExceeded) {
		t.Error(err)
	}
	w.allGone(t)
}

func TestGrowComparesSizesFirst(t *testing.T) {
	const group = 32768
	for _, c := range []struct {
		fsType        string
		blocks, spare uint64
		want          bool
	}{
		{"ext4", 8 * group, 0, false},
		{"ext4", 8 * group, 560, false}, // too small for a block group
		{"ext4", 8 * group, 576, true},
		{"ext4", 9 * group, 688, false}, // group 9 holds a backup superblock
		{"ext4", 9 * group, 704, true},
		{"ext4", 8*group + 1024, 16, true},
		{"xfs", 4 * group, 0, false},
		{"xfs", 4 * group, 63, false},
		{"xfs", 4 * group, 64, true},
	} {
		w := newFakeTools(t)
		f, device := w.mounted(t, "40 1 8:16 / /g rw - "+c.fsType+" /dev/sdb rw")
		header, call := extHeader(c.blocks), "resize2fs "+device+"\n"
		if c.fsType == "xfs" {
			header, call = xfsHeader(c.blocks), "xfs_growfs -d /g\n"
		}
		if !c.want {
			call = ""
		}
		put(t, w.volume(t, int64(c.blocks+c.spare)*4096), string(header[:]), 0)
		if grew, err := f.Grow(ctx, device, "/g", Geometry{}); err != nil || grew != c.want || w.get("calls") != call {
			t.Errorf("%+v: %v, %v, started %q", c, grew, err, w.get("calls"))
		}
	}
}

func TestGrowUsesTheGeometryOfAProbe(t *testing.T) {
	w := newFakeTools(t)
	_, device := w.mounted(t, mountedLine)
	w.set("blkid.mode", "TYPE=ext4\nUSAGE=filesystem\n")
	c, err := w.filesystems().Probe(ctx, device)
	if want := (Geometry{Blocks: 128, Possible: mib / 4096}); err != nil || c.Geometry != want {
		t.Fatalf("got %+v, %v, want %+v", c, err, want)
	}
	w.set("disk.mode", "fail at 0") // a second read would fail
	f, device := w.mounted(t, mountedLine)
	if grew, err := f.Grow(ctx, device, "/g", c.Geometry); err != nil || !grew {
		t.Errorf("%v, %v", grew, err)
	}
}
