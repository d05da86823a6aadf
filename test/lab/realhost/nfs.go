package realhost

import (
	"errors"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
)

// Unmounting runs a command that unmounts filesystems, such as `zfs destroy` or `zpool export`,
// and retries it while they are busy.
//
// The NFS server releases a filesystem at a flush of its export caches, but only at the first
// flush of a second. Each further flush delays the release by a second, and zfs commands flush
// too. A quick retry loop would therefore never end.
func Unmounting(t testing.TB, tool string, args ...string) {
	t.Helper()
	err := Run(tool, args...)
	for end := time.Now().Add(timeout); err != nil; err = Run(tool, args...) {
		if time.Now().After(end) {
			t.Fatal(err)
		}
		FlushExports(t)
	}
}

// FlushExports waits until a flush can empty the NFS server's export caches, and flushes them.
func FlushExports(t testing.TB) {
	t.Helper()
	await(t, "a second without a flush of the export caches", func() bool {
		raw, err := os.ReadFile("/proc/net/rpc/nfsd.export/flush")
		if errors.Is(err, fs.ErrNotExist) {
			return true
		}
		last, parseErr := strconv.ParseInt(strings.TrimSpace(string(raw)), 10, 64)
		if err := errors.Join(err, parseErr); err != nil {
			t.Fatal(err)
		}
		// The kernel's clock lags behind by up to one timer tick.
		return time.Since(time.Unix(last+1, 0)) > 20*time.Millisecond
	})
	Sh(t, "exportfs", "-f")
}

// ExportPool removes NFS exports with the given exportfs(8) arguments and then exports the pool.
func ExportPool(t testing.TB, pool string, exportfs ...string) {
	t.Helper()
	Sh(t, "exportfs", exportfs...)
	Unmounting(t, "zpool", "export", pool)
}
