// Package nosignal protects system calls that a signal aborts, and that the kernel does not restart.
// The Go runtime and child processes send signals at any time.
package nosignal

import (
	"errors"
	"runtime"

	"golang.org/x/sys/unix"
)

// Do runs call on a thread that blocks all signals.
func Do(call func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var all, before unix.Sigset_t
	for i := range all.Val {
		all.Val[i] = ^all.Val[i]
	}
	if err := unix.PthreadSigmask(unix.SIG_BLOCK, &all, &before); err != nil {
		return err
	}
	return errors.Join(call(), unix.PthreadSigmask(unix.SIG_SETMASK, &before, nil))
}
