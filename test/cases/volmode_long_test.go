//go:build guest && long

package cases

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"

	"github.com/tarn-csi/tarn/pkg/datapath/export/zvol"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// stallZvolWorker keeps ZFS from applying a volmode until resume is called. The pool's worker waits for an open device.
func stallZvolWorker(t *testing.T) (resume func()) {
	t.Helper()
	if strings.HasPrefix(realhost.Sh(t, "cat", "/sys/module/zfs/version"), "2.1.") {
		t.Skip("OpenZFS 2.1 keeps a device that is open")
	}
	blocker := newBlock(t, newAPI(), "blocker-"+t.Name())
	device := must[*os.File](t, "open")(newZFSClient(t).OpenDevice(soon(t), blocker.dataset(), os.O_RDONLY))
	resume = sync.OnceFunc(func() {
		step(t, device.Close())
		blocker.remove()
	})
	t.Cleanup(resume)
	realhost.Sh(t, "zfs", "set", "volmode=none", blocker.dataset())
	return resume
}

func TestAPublishWaitsForTheFinalDevice(t *testing.T) {
	resume := stallZvolWorker(t)
	v := newBlock(t, newAPI(), "final")
	poll.Until(t, "the first device appears", func() bool { return exists(zvoldev.Link(v.dataset())) })
	_, err := v.p.ControllerPublishVolume(soon(t), v.publishRequest())
	wantCode(t, "a publish of the first device", err, "volmode", codes.Unavailable)
	resume()
	v.up()
	realhost.Sh(t, "dd", "if=/dev/urandom", "of="+v.data(), "bs=4k", "count=1", "oflag=direct")
	v.down()
}

func TestABackupWaitsForTheFinalDevice(t *testing.T) {
	resume, client := stallZvolWorker(t), newZFSClient(t)
	v := newBlock(t, newAPI(), "final-backup")
	poll.Until(t, "the first device appears", func() bool { return exists(zvoldev.Link(v.dataset())) })
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	if device, err := client.OpenDevice(ctx, v.dataset(), os.O_RDONLY); err == nil {
		step(t, device.Close())
		t.Error("opened the first device")
	}
	resume()
	device := must[*os.File](t, "open")(client.OpenDevice(soon(t), v.dataset(), os.O_WRONLY|unix.O_SYNC))
	_, err := device.WriteString("data")
	step(t, errors.Join(err, device.Close()))
	v.remove()
}

// The undo of an import gives a zvol its old volmode back.
func TestARestoredVolmodeOutdatesTheDevice(t *testing.T) {
	v, client := newBlock(t, newAPI(), "restored"), newZFSClient(t)
	check := func() error {
		d, err := zvol.HostDevice(zvoldev.Link(v.dataset()))
		if err != nil {
			return err
		}
		return errors.Join(client.CheckVolmode(soon(t), d.Zvol), d.Close())
	}
	poll.Retry(t, "the device matches volmode=dev", check)
	resume := stallZvolWorker(t)
	realhost.Sh(t, "zfs", "inherit", "volmode", v.dataset())
	if err := check(); !errors.Is(err, zvoldev.ErrOutdated) {
		t.Errorf("got %v", err)
	}
	resume()
	poll.Retry(t, "the device matches the default", check)
	v.remove()
}
