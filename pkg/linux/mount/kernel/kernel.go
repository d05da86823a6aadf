// Package kernel makes system calls that can block on a dead disk or server. Each call runs in a
// second instance of this program, because a process can be killed and a goroutine cannot. The
// node therefore needs no shell tools.
//
// Errors wrap a *run.Error and, if the system call failed, its syscall.Errno.
package kernel

import (
	"context"
	"fmt"
	"syscall"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/linux/mount/diskio"
	"github.com/tarn-csi/tarn/pkg/linux/mount/kernel/child"
)

// Caller makes system calls. It is safe for concurrent use.
type Caller struct{ run *run.Runner }

// New returns a Caller that starts its child processes with r.
func New(r *run.Runner) Caller { return Caller{r} }

// callError is the error of a child whose system call failed.
type callError struct {
	error
	errno syscall.Errno
}

func (e callError) Unwrap() []error { return []error{e.error, e.errno} }

func (c Caller) call(ctx context.Context, secretOptions []string, args ...string) ([]byte, error) {
	out, err := c.run.Run(ctx, run.Cmd{Tool: child.Tool, Path: diskio.Executable, Args: args, SecretOptions: secretOptions})
	if status := run.ExitCode(err); status > child.ErrnoBase {
		err = callError{err, syscall.Errno(status - child.ErrnoBase)}
	}
	return out, err
}

func (c Caller) do(ctx context.Context, args ...string) error {
	_, err := c.call(ctx, nil, args...)
	return err
}

// Stat calls both statfs(2) and stat(2), because each call misses one kind of failure. On NFS,
// stat can succeed from the cache while the server is down. On XFS, statfs succeeds even after
// the filesystem has shut down.
func (c Caller) Stat(ctx context.Context, path string) error { return c.do(ctx, "stat", path) }

// Counts holds the result of statfs(2).
type Counts struct{ BlockBytes, Blocks, FreeBlocks, AvailableBlocks, Inodes, FreeInodes uint64 }

// Statfs returns the counts of the filesystem that contains path.
func (c Caller) Statfs(ctx context.Context, path string) (Counts, error) {
	out, err := c.call(ctx, nil, "statfs", path)
	if err != nil {
		return Counts{}, err
	}
	var n Counts
	if _, err := fmt.Sscan(string(out), &n.BlockBytes, &n.Blocks, &n.FreeBlocks, &n.AvailableBlocks, &n.Inodes, &n.FreeInodes); err != nil {
		return Counts{}, fmt.Errorf("cannot parse the output %q of %s: %w", out, child.Tool, err)
	}
	return n, nil
}

// Write writes text to an existing file with a single write(2), as sysfs requires.
func (c Caller) Write(ctx context.Context, path, text string) error {
	return c.do(ctx, "write", path, text)
}

// SetReadOnly sets or clears the read-only flag of a block device.
func (c Caller) SetReadOnly(ctx context.Context, device string, readOnly bool) error {
	if readOnly {
		return c.do(ctx, "setro", device)
	}
	return c.do(ctx, "setrw", device)
}

// Flush writes the dirty pages of a block device to the disk, and drops its cached pages.
func (c Caller) Flush(ctx context.Context, device string) error { return c.do(ctx, "flush", device) }

// Mount holds the arguments of mount(2).
type Mount struct {
	Source, Target, FSType string
	Flags                  int
	Data                   string
	// SecretOptions lists the options in Data whose values are masked in logs and errors.
	SecretOptions []string
}

// Mount calls mount(2). The child inherits the namespaces of the calling thread.
func (c Caller) Mount(ctx context.Context, m Mount) error {
	_, err := c.call(ctx, m.SecretOptions, "mount", m.Source, m.Target, m.FSType, fmt.Sprintf("%#x", m.Flags), m.Data)
	return err
}

// BindReadOnly creates a bind mount that is read-only from the start. Before Linux 5.12, it
// changes nothing and fails with ENOSYS.
func (c Caller) BindReadOnly(ctx context.Context, source, target string) error {
	return c.do(ctx, "bindro", source, target)
}

// Unmount calls umount2(2).
func (c Caller) Unmount(ctx context.Context, target string, flags int) error {
	return c.do(ctx, "unmount", target, fmt.Sprintf("%#x", flags))
}
