//go:build guest

package e2e

import (
	"errors"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/linux/blockdev"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// A drain releases every disk while the nodes wait, and ZFS opens only one unused zvol at a time.
func TestAReleaseOpensNoUnusedZvol(t *testing.T) {
	dataset := create(t, kinds[3], "released").temporary().datasetName()
	device, zvols := realhost.Device(t, dataset), blockdev.NewZvols(nil)
	realhost.Sh(t, "udevadm", "settle", "--timeout=60")
	watcher := must[int](t, "inotify")(unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC))
	defer unix.Close(watcher)
	must[int](t, "watch")(unix.InotifyAddWatch(watcher, device, unix.IN_OPEN))
	if err := zvols.ReleaseDevice(deadline(t), dataset); err != nil {
		t.Fatal(err)
	}
	if _, err := unix.Read(watcher, make([]byte, 4096)); !errors.Is(err, unix.EAGAIN) {
		t.Errorf("the zvol was opened: the read of the events returned %v", err)
	}

	realhost.Sh(t, "modprobe", "dm_mod")
	realhost.Sh(t, "dmsetup", "create", "stacked", "--table", "0 8 linear "+device+" 0")
	defer realhost.Sh(t, "dmsetup", "remove", "--retry", "stacked")
	wantFailure(t, zvols.ReleaseDevice(deadline(t), dataset), "the stacked device")
}
