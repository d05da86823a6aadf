//go:build guest

package iscsi

import (
	"io"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// zvolWrites returns the number of requests that have written to the zvol (Documentation/block/stat.rst).
func (l lio) zvolWrites() int {
	device := strings.TrimSpace(realhost.Sh(l.t, "realpath", "/dev/zvol/"+l.zvol))
	stat := realhost.Sh(l.t, "cat", filepath.Join("/sys/block", filepath.Base(device), "stat"))
	writes, err := strconv.Atoi(strings.Fields(stat)[4])
	if err != nil {
		l.t.Fatal(err)
	}
	return writes
}

// wantNoWriteSame checks a map and its paths.
func wantNoWriteSame(t *testing.T, device string) {
	t.Helper()
	a, name := guestAttacher(io.Discard), filepath.Base(device)
	for _, name := range append(strings.Fields(realhost.Sh(t, "ls", "/sys/block/"+name+"/slaves")), name) {
		if a.usesWriteSame(name) {
			t.Errorf("%s uses WRITE SAME", name)
		}
	}
}

func TestGuestZeroingWritesWholeBlocks(t *testing.T) {
	const blocksPerMiB = 128 // with the smallest default of volblocksize
	l := export(t, size, portal4).allow(guestInitiator, nil)
	a, target := guestAttacher(io.Discard), l.target(portal4)
	d := l.attachFor(a, target, nil)
	if err := a.Rescan(guestContext(t), target); err != nil {
		t.Fatal(err)
	}
	realhost.Sh(t, "dd", "if=/dev/urandom", "of="+d.Path, "bs=1M", "count=1", "oflag=direct")
	before := l.zvolWrites()
	realhost.Sh(t, "blkdiscard", "--force", "--zeroout", "--length", "1M", d.Path)
	if writes := l.zvolWrites() - before; writes == 0 || writes > blocksPerMiB {
		t.Errorf("zeroing 1 MiB has taken %d writes, want 1 to %d", writes, blocksPerMiB)
	}
	realhost.Sh(t, "cmp", "--bytes", "1M", d.Path, "/dev/zero")
}
