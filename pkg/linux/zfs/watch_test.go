package zfs_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/test/poll"
)

// IsMounting must detect running mount commands and ignore other commands.
func TestIsMounting(t *testing.T) {
	var c zfs.Client
	mounting := func() bool {
		t.Helper()
		busy, err := c.IsMounting(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return busy
	}
	for _, one := range []struct {
		tool, verb string
		want       bool
	}{{"zpool", "import", true}, {"zfs", "mount", true}, {"zfs", "list", false}, {"other", "import", false}} {
		// Simulate the tool with a renamed cat that blocks on a FIFO.
		dir := t.TempDir()
		if err := os.Symlink("/bin/cat", filepath.Join(dir, one.tool)); err != nil {
			t.Fatal(err)
		}
		fifo := filepath.Join(dir, one.verb)
		if err := unix.Mkfifo(fifo, 0o600); err != nil {
			t.Fatal(err)
		}
		cmd := exec.Command("./"+one.tool, one.verb)
		cmd.Dir = dir
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		// The open returns once the process has started and opened the FIFO.
		end, err := os.OpenFile(fifo, os.O_WRONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := mounting(); got != one.want {
			t.Errorf("%s %s: %v", one.tool, one.verb, got)
		}
		if err := end.Close(); err != nil {
			t.Fatal(err)
		}
		if err := cmd.Wait(); err != nil {
			t.Fatal(err)
		}
		poll.Until(t, "the end of "+one.tool+" "+one.verb, func() bool { return !mounting() })
	}
}
