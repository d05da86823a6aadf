//go:build guest

package blockdev

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

var pool = realhost.Pool{Name: "tarn-blockdev-test", Bytes: 256 << 20, Options: []string{"-O", "volmode=dev"}}

func TestMain(m *testing.M) {
	os.Exit(pool.Run(m, func() error { return realhost.Run("modprobe", "dm_mod") }, realhost.Nothing))
}

// guest holds the test fixtures for the guest machine.
type guest struct {
	*testing.T
	Host
	zfs *zfs.Client
}

func newGuest(t *testing.T) guest {
	t.Helper()
	log := logrus.New()
	log.SetOutput(io.Discard)
	r := run.New(log)
	c, err := zfs.New(r, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	return guest{t, New(r), c}
}

func (g guest) must(errs ...error) {
	g.Helper()
	for _, err := range errs {
		if err != nil {
			g.Fatal(err)
		}
	}
}

// If a node uses a block volume for LVM, the storage host also sees the volume group.
func TestGuestLogicalVolumes(t *testing.T) {
	g := newGuest(t)
	dataset := pool.Name + "/z"
	g.must(g.zfs.Create(t.Context(), zfs.Spec{Name: dataset, VolumeBytes: 64 << 20, Thin: true}))
	device := realhost.Device(t, dataset)
	g.must(realhost.Run("vgcreate", "tarn-vg", device), realhost.Run("lvcreate", "-an", "-Zn", "-n", "a-b", "-L", "16M", "tarn-vg"),
		realhost.Run("lvcreate", "-an", "-Zn", "-n", "c", "-L", "16M", "tarn-vg"), realhost.Run("vgchange", "-ay", "tarn-vg"))
	if err := g.zfs.Destroy(t.Context(), dataset); !errors.Is(err, zfs.ErrBusy) {
		t.Fatalf("it should be busy: %v", err)
	}

	mountpoint := t.TempDir()
	g.must(realhost.Run("mkfs.ext4", "-q", "/dev/tarn-vg/a-b"), realhost.Run("mount", "/dev/tarn-vg/a-b", mountpoint))
	err := g.ReleaseDevice(t.Context(), device)
	if err == nil || !strings.Contains(err.Error(), "a--b") || !strings.Contains(err.Error(), "unmount") {
		t.Errorf("the mounted logical volume is not named: %v", err)
	}
	if _, err := os.Stat(filepath.Join(mountpoint, "lost+found")); err != nil {
		t.Errorf("the mounted logical volume is gone: %v", err)
	}
	g.must(unix.Unmount(mountpoint, 0), g.ReleaseDevice(t.Context(), device))
	poll.Retry(t, "the end of "+dataset, func() error {
		err := g.zfs.Destroy(t.Context(), dataset)
		if errors.Is(err, zfs.ErrBusy) {
			return err
		}
		return poll.Stop(err)
	})
}
