package kernel

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
)

func caller(t *testing.T) Caller {
	t.Helper()
	t.Setenv("PATH", "")
	t.Setenv("GORACE", "atexit_sleep_ms=0") // else each child lasts a second under the race detector
	return New(run.New(quiet.Logger()))
}

func TestStatfs(t *testing.T) {
	dir := t.TempDir()
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		t.Fatal(err)
	}
	got, err := caller(t).Statfs(t.Context(), dir)
	if err != nil || got.BlockBytes != uint64(st.Frsize) || got.Blocks != st.Blocks || got.Inodes != st.Files ||
		got.AvailableBlocks == 0 || got.AvailableBlocks > got.FreeBlocks || got.FreeInodes > got.Inodes {
		t.Errorf("got %+v, %v, want %+v", got, err, st)
	}
}

func TestWriteDoesNotCreateTheFile(t *testing.T) {
	c, file := caller(t), filepath.Join(t.TempDir(), "scan")
	if err := c.Write(t.Context(), file, "1"); !errors.Is(err, unix.ENOENT) {
		t.Errorf("a missing file: %v", err)
	}
	if err := errors.Join(os.WriteFile(file, nil, 0o600), c.Write(t.Context(), file, "- - 1")); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(file); string(got) != "- - 1" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestErrorsWrapTheErrorNumber(t *testing.T) {
	c, ctx := caller(t), t.Context()
	for want, err := range map[error]error{
		unix.ENOTDIR: c.Stat(ctx, "/dev/null/x"),
		unix.ENOSPC:  c.Write(ctx, "/dev/full", "1"),
		unix.ENOTTY:  c.Flush(ctx, "/dev/null"),
		unix.ENOENT:  c.SetReadOnly(ctx, filepath.Join(t.TempDir(), "gone"), true),
	} {
		if !errors.Is(err, want) || run.Stderr(err) == "" {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	if err := c.do(ctx, "stat"); run.ExitCode(err) != 1 || errors.As(err, new(unix.Errno)) {
		t.Errorf("a missing operand: %v", err)
	}
}

func TestBlockedCallEndsWithItsContext(t *testing.T) {
	fifo := filepath.Join(t.TempDir(), "fifo") // open blocks until there is a reader
	if err := unix.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if err := caller(t).Write(ctx, fifo, "1"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
}
