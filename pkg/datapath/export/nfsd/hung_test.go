package nfsd_test

import (
	"testing"

	"golang.org/x/sys/unix"
)

// A FIFO without a writer stands for the file stat of a process that hangs in execve.
func TestHungProcessDoesNotBlockTheSearchForMountd(t *testing.T) {
	w := fakeWorld(t)
	w.put(map[string]string{"proc/5000/comm": "backup\n", "proc/4711/comm": "rpc.mountd\n"})
	w.must(unix.Mkfifo(w.onHost("proc/5000/stat"), 0o600))
	w.works(w.Ready(t.Context()))
}
