package main

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/tarn-csi/tarn/pkg/datapath/export/nfsd"
	"github.com/tarn-csi/tarn/test/poll"
)

// settle waits for the aftereffects of earlier calls, so that one side does not pay for the other.
func settle(ctx context.Context) error {
	return errors.Join(settleFlushClock(ctx), poller.Wait(ctx, "udev to finish", poll.Done(udevFinished)))
}

// udevFinished reports whether udev has no events left, and every zvol has its link. udev loses
// links while many zfs commands run. udevFinished asks for these links again, because otherwise
// the next side to publish a zvol would repair them for both sides.
func udevFinished() (bool, error) {
	if _, err := os.Stat("/run/udev/queue"); !errors.Is(err, fs.ErrNotExist) { // `udevadm settle` checks the same file
		return false, err
	}
	zvols, err := filepath.Glob("/sys/block/zd*")
	if err != nil {
		return false, err
	}
	links := 0
	err = filepath.WalkDir("/dev/zvol", func(_ string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			links++
		}
		return err
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	if links >= len(zvols) {
		return true, nil
	}
	return false, triggerUnlinkedZvols()
}

// settleFlushClock waits until the last flush of the kernel's export caches is in the past. The
// baseline's exportfs can push that time into the future, which blocks unmounts.
func settleFlushClock(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, rpcTimeout)
	defer cancel()
	wait := func(ctx context.Context) error {
		last, err := nfsd.LastFlush("/proc")
		return errors.Join(err, nfsd.WaitPastSecond(ctx, last))
	}
	if last, err := nfsd.LastFlush("/proc"); err != nil || last <= time.Now().Unix() {
		return wait(ctx)
	}
	// The last flush removed nothing, and the kernel's own cleaner runs only every 30 seconds.
	return inOrder(ctx, wait, func(ctx context.Context) error { return command(ctx, "exportfs", "-f") }, wait)
}

// poller keeps its pauses short, because the baseline also polls while it is timed.
var poller = poll.Within(rpcTimeout).Between(5*time.Millisecond, 200*time.Millisecond)
