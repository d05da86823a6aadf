//go:build guest

package cases

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/zfs"
	"github.com/tarn-csi/tarn/pkg/zfs/zvoldev"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

func newZFSClient(t *testing.T) *zfs.Client {
	t.Helper()
	return must[*zfs.Client](t, "zfs.New")(zfs.New(run.New(logrus.New()), rpcTimeout))
}

// Through a stale link, a backup would read another volume, and a restore would overwrite it.
func TestARestoreNeverOpensAnotherZvol(t *testing.T) {
	client, wanted, other := newZFSClient(t), newBlock(t, newAPI(), "link-wanted"), newBlock(t, newAPI(), "link-other")
	for _, v := range []*vol{wanted, other} {
		step(t, must[*os.File](t, "open")(client.OpenDevice(soon(t), v.dataset(), os.O_RDONLY)).Close())
	}
	realhost.Sh(t, "udevadm", "settle", "--timeout=60")
	link := zfs.DevicePath(wanted.dataset())
	right := must[string](t, "resolve")(filepath.EvalSymlinks(link))
	realhost.Sh(t, "ln", "-sfr", zfs.DevicePath(other.dataset()), link)

	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := client.OpenDevice(ctx, wanted.dataset(), os.O_WRONLY); !errors.Is(err, zvoldev.ErrStaleLink) {
		t.Fatalf("got %v", err)
	}
	realhost.Sh(t, "ln", "-sfr", right, link)
	step(t, must[*os.File](t, "open")(client.OpenDevice(soon(t), wanted.dataset(), os.O_WRONLY)).Close())
	wanted.remove()
	other.remove()
}
