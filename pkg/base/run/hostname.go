package run

import (
	"runtime"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// WithHostName calls f on a thread that has the given host name. The child processes that f starts
// inherit the name, unless f switches goroutines.
func WithHostName(name string, f func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // never unlocked, so that Go does not reuse the thread
		err := unix.Unshare(unix.CLONE_NEWUTS)
		if err == nil {
			err = unix.Sethostname([]byte(name))
		}
		if err != nil {
			done <- fault.New(fault.Precondition, "cannot give a process its own host name: %w: allow UTS namespaces, under systemd with RestrictNamespaces=uts", err)
			return
		}
		done <- f()
	}()
	return <-done
}
