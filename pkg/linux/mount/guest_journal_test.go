//go:build guest

package mount

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// Format does not zero the journal. If the disk only looked blank, recovery after a crash must
// not replay the transactions of the older filesystem.
func TestGuestOldJournalIsNotReplayed(t *testing.T) {
	const sizeBytes = 32 * mib
	ctx := guestContext(t)
	m, f := guestTools(t)
	_, device := zvol(t, sizeBytes)
	dir := mountpoint(t, m)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	mountExt4 := func(device, dir string) {
		t.Helper()
		_, err := m.Mount(ctx, device, dir, "ext4", nil, nil)
		must(err)
	}
	// fill formats the disk and commits one transaction for each file.
	fill := func(prefix string, files int) {
		t.Helper()
		must(f.Format(ctx, device, "ext4", Content{Blank: true}, false))
		mountExt4(device, dir)
		for i := range files {
			must(unix.Mknod(fmt.Sprint(dir, "/", prefix, i), unix.S_IFREG|0o600, 0))
			realhost.Sh(t, "sync", dir)
		}
	}
	fill("old", 8)
	must(m.Unmount(ctx, dir))
	// Recovery skips only older commits, and compares whole seconds of the coarse clock.
	unmountedAt := time.Now().Unix()
	poll.Within(poll.DefaultLimit).Every(50*time.Millisecond).Until(t, "the next second", func() bool {
		var now unix.Timespec
		must(unix.ClockGettime(unix.CLOCK_REALTIME_COARSE, &now))
		return now.Sec > unmountedAt
	})
	fill("new", 2)

	// A copy of a mounted disk is in the same state as after a power loss.
	_, crashed := zvol(t, sizeBytes)
	realhost.Sh(t, "dd", "if="+device, "of="+crashed, "iflag=direct", "bs=1M", "conv=sparse,fsync")
	recovered := mountpoint(t, m)
	mountExt4(crashed, recovered)
	entries, err := os.ReadDir(recovered)
	must(err)
	var got []string
	for _, e := range entries {
		got = append(got, e.Name())
	}
	if want := []string{"lost+found", "new0", "new1"}; !slices.Equal(got, want) {
		t.Errorf("the recovered filesystem has %q, want %q", got, want)
	}
}
