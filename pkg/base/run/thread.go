package run

import (
	"runtime"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// OnOwnThread calls f on a thread that ends afterwards, so f may change its namespaces and priority.
// The thread is never the main thread, which cannot end and which /proc/self describes.
func OnOwnThread(f func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == unix.Getpid() {
			defer runtime.UnlockOSThread()
			done <- OnOwnThread(f)
			return
		}
		done <- f()
	}()
	return <-done
}

// WithHostName calls f on a thread that has the given host name. The child processes that f starts
// inherit the name, unless f switches goroutines.
func WithHostName(name string, f func() error) error {
	return OnOwnThread(func() error {
		err := unix.Unshare(unix.CLONE_NEWUTS)
		if err == nil {
			err = unix.Sethostname([]byte(name))
		}
		if err != nil {
			return fault.New(fault.Precondition, "cannot give a process its own host name: %w: allow UTS namespaces, under systemd with RestrictNamespaces=uts", err)
		}
		return f()
	})
}
