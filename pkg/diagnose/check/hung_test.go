package check

import (
	"testing"

	"golang.org/x/sys/unix"
)

// A FIFO without a writer stands for the file stat of a process that hangs in execve.
func TestHungProcessDoesNotBlockACheck(t *testing.T) {
	c := newTestChecker(t, storageFiles.with(files{"proc/813/comm": "rpc.mountd\n", "proc/900/comm": "backup\n"}), nil)
	if err := unix.Mkfifo(c.host.path("proc/900/stat"), 0o600); err != nil {
		t.Fatal(err)
	}
	if found := c.host.processes("rpc.mountd"); len(found) != 1 {
		t.Errorf("found %+v", found)
	}
}
