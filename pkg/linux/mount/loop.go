package mount

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

const loopControl = "/dev/loop-control"

// scratchDevice creates and opens a temporary loop device. The device is backed by an
// unlinked sparse file in dir. The kernel frees the device and the file when the last user
// closes the device.
func (f *Filesystems) scratchDevice(ctx context.Context, dir string, sizeBytes int64) (*os.File, error) {
	if _, err := os.Stat(loopControl); errors.Is(err, fs.ErrNotExist) {
		if _, err := f.run.Run(ctx, run.Cmd{Tool: "modprobe", Args: []string{"loop"}}); err != nil {
			return nil, err
		}
	}
	control, err := os.OpenFile(loopControl, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = control.Close() }() // nothing was written
	backing, err := os.CreateTemp(dir, "overlay-")
	if err != nil {
		return nil, err
	}
	defer func() { _ = backing.Close() }() // the loop device has its own reference
	if err := errors.Join(os.Remove(backing.Name()), backing.Truncate(sizeBytes)); err != nil {
		return nil, err
	}
	for ctx.Err() == nil {
		// Retry on EBUSY, which means that another caller claimed the free loop device first.
		if loop, err := attachLoop(control, backing); !errors.Is(err, unix.EBUSY) {
			return loop, err
		}
	}
	return nil, ctx.Err()
}

// attachLoop binds a free loop device to the file; see loop(4).
func attachLoop(control, backing *os.File) (*os.File, error) {
	n, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
	if err != nil {
		return nil, fmt.Errorf("cannot find a free loop device: %w", err)
	}
	loop, err := os.OpenFile(fmt.Sprintf("/dev/loop%d", n), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	fd := int(loop.Fd())
	if err = unix.IoctlSetInt(fd, unix.LOOP_SET_FD, int(backing.Fd())); err == nil {
		if err = unix.IoctlLoopSetStatus64(fd, &unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR}); err == nil {
			return loop, nil
		}
		err = errors.Join(err, unix.IoctlSetInt(fd, unix.LOOP_CLR_FD, 0))
	}
	return nil, fmt.Errorf("cannot set up loop device %s: %w", loop.Name(), errors.Join(err, loop.Close()))
}
