//go:build guest

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

func TestStatusReportsFailedFilesystems(t *testing.T) {
	args := host.Daemon.Args
	defer withoutDaemon(t, func() { host.Daemon.Args = args })
	withoutDaemon(t, func() { host.Daemon.Args = append(slices.Clone(args), "--reconcile-interval", "1s") })
	ext4, xfs := create(t, diskKind("ext4"), "erring").temporary(), create(t, diskKind("xfs"), "dead").temporary()
	ext4.up()
	xfs.up()
	ofFilesystems := func() string { return messagesOf(t, "FilesystemErrors") + messagesOf(t, "FilesystemFailed") }
	if got := ofFilesystems(); got != "" {
		t.Fatalf("intact filesystems have the problem %q", got)
	}

	var mounted unix.Stat_t
	if err := unix.Stat(ext4.staging(), &mounted); err != nil {
		t.Fatal(err)
	}
	device := must[string](t, "find the disk")(os.Readlink(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(mounted.Dev), unix.Minor(mounted.Dev))))
	if err := os.WriteFile(filepath.Join("/sys/fs/ext4", filepath.Base(device), "trigger_fs_error"), []byte("a test"), 0); err != nil {
		t.Fatal(err)
	}
	realhost.Sh(t, "xfs_io", "-x", "-c", "shutdown", xfs.staging())
	awaitProblem(t, "FilesystemFailed", xfs.id)
	// Some kernels do not show in the mount table that ext4 has become read-only.
	poll.Until(t, "the error of ext4 is reported", func() bool { return strings.Contains(ofFilesystems(), ext4.id) })
	t.Log(ofFilesystems())

	for _, l := range []*testVolume{ext4, xfs} {
		l.stopPod()
		l.up()
	}
	awaitProblem(t, "FilesystemFailed")
	awaitProblem(t, "FilesystemErrors")
}
