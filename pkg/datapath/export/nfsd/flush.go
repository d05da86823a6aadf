package nfsd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/retry"
)

// The kernel records the time of the last export cache flush in whole seconds. If a cache is
// flushed twice within one second, the recorded time moves into the future. The kernel
// removes no cache entries until that time is reached, so their filesystems cannot be
// unmounted (write_flush and cache_clean in net/sunrpc/cache.c).

// sweeping makes concurrent sweeps share one flush. It is global because the whole host shares
// the kernel's caches.
var sweeping sync.Mutex

// flush expires all entries of the named caches. The kernel reloads the valid ones from mountd.
func (k caches) flush(names ...string) error {
	for _, cache := range names {
		// Write a time just after now. Before Linux 4.16, the kernel flushes only entries that are
		// older than the written time.
		value := strconv.FormatInt(time.Now().Unix()+1, 10) + "\n"
		if err := writeProc(k.file(cache, "flush"), value); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// sweep flushes the kernel's export caches so that their entries are removed. last is the Unix
// time of the latest flush, and sweep first waits until that second is over. If another flush
// happens during the wait, sweep does not flush again.
func (k caches) sweep(ctx context.Context, last int64) error {
	if err := WaitPastSecond(ctx, last); err != nil {
		return err
	}
	sweeping.Lock()
	defer sweeping.Unlock()
	if now, err := LastFlush(k.proc); err != nil || now > last {
		return err
	}
	return k.flush(exportCaches()...)
}

// waitForNextSecond waits for the next second if the export caches were already flushed during
// the current second. It does not wait longer when other tools flush again. It gives up if the
// time of the last flush cannot be read or the clock is set back. That is safe, because a flush
// that comes too early still expires the entries.
func (k caches) waitForNextSecond(ctx context.Context) {
	last, err := LastFlush(k.proc)
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	_ = WaitPastSecond(ctx, min(last, time.Now().Unix()))
}

// LastFlush returns the Unix time of the latest flush of an export cache, or 0 if nfsd is
// not loaded. proc is the mount point of procfs.
func LastFlush(proc string) (int64, error) {
	var last int64
	for _, cache := range exportCaches() {
		path := caches{proc}.file(cache, "flush")
		raw, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return 0, err
		}
		second, err := strconv.ParseInt(strings.TrimSpace(string(raw)), 10, 64)
		if err != nil {
			return 0, fmt.Errorf("%s: %w", path, err)
		}
		last = max(last, second)
	}
	return last, nil
}

// minClockPoll is the shortest interval between two reads of the kernel's clock.
const minClockPoll = time.Millisecond

// WaitPastSecond waits until the kernel's coarse clock is past the given Unix time. That
// clock lags behind time.Now by up to one timer tick.
func WaitPastSecond(ctx context.Context, second int64) error {
	pause := max(time.Until(time.Unix(second+1, 0)), 0)
	for {
		if !retry.Sleep(ctx, pause) {
			return ctx.Err()
		}
		var now unix.Timespec
		// Read the coarse clock, because the kernel's caches use it for their timestamps
		// (ktime_get_real_seconds).
		if err := unix.ClockGettime(unix.CLOCK_REALTIME_COARSE, &now); err != nil {
			return fmt.Errorf("read the clock: %w", err)
		}
		if now.Sec > second {
			return nil
		}
		pause = max(time.Until(time.Unix(second+1, 0)), minClockPoll)
	}
}
