package nfsd

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

func TestLastFlush(t *testing.T) {
	proc := t.TempDir()
	if second, err := LastFlush(proc); second != 0 || err != nil {
		t.Errorf("without nfsd: %d, %v", second, err)
	}
	for cache, text := range map[string]string{"nfsd.fh": "17\n", "nfsd.export": "16\n"} {
		path := filepath.Join(proc, "net/rpc", cache, "flush")
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	if second, err := LastFlush(proc); second != 17 || err != nil {
		t.Errorf("%d, %v", second, err)
	}
	if err := os.WriteFile(filepath.Join(proc, "net/rpc/nfsd.fh/flush"), []byte("soon\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := LastFlush(proc); err == nil {
		t.Error("a word passes for a second")
	}
}

// At the start of a second, the kernel's coarse clock lags behind time.Now.
func TestWaitPastTheKernelsSecond(t *testing.T) {
	for range 4 {
		second := time.Now().Unix()
		if err := WaitPastSecond(t.Context(), second); err != nil {
			t.Fatal(err)
		}
		var now unix.Timespec
		if err := unix.ClockGettime(unix.CLOCK_REALTIME_COARSE, &now); err != nil || now.Sec <= second {
			t.Errorf("second %d, %v, after that of %d", now.Sec, err, second)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if err := WaitPastSecond(ctx, time.Now().Unix()+100); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a wait of 100 s ended with %v", err)
	}
}

func TestWaitEndsWithTheSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		if err := WaitPastSecond(t.Context(), start.Unix()); err != nil || time.Since(start) != time.Second {
			t.Errorf("%v after %s", err, time.Since(start))
		}
	})
}
