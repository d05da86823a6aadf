//go:build guest

package cases

import (
	"context"
	"errors"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/controller/localaccess"
	"github.com/tarn-csi/tarn/pkg/datapath/export/zvol"
	"github.com/tarn-csi/tarn/pkg/datapath/local/grant"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

func newZFSClient(t *testing.T) *zfs.Client {
	t.Helper()
	return must[*zfs.Client](t, "zfs.New")(zfs.New(run.New(logrus.New()), rpcTimeout))
}

// newLinkedDisks returns two disks whose links udev has finished.
func newLinkedDisks(t *testing.T, name string) (wanted, other *vol) {
	t.Helper()
	wanted, other = newBlock(t, newAPI(), name+"-wanted"), newBlock(t, newAPI(), name+"-other")
	for _, v := range []*vol{wanted, other} {
		step(t, must[*os.File](t, "open")(newZFSClient(t).OpenDevice(soon(t), v.dataset(), os.O_RDONLY)).Close())
	}
	realhost.Sh(t, "udevadm", "settle", "--timeout=60")
	return wanted, other
}

// Through a stale link, a backup would read another volume, and a restore would overwrite it.
func TestARestoreNeverOpensAnotherZvol(t *testing.T) {
	wanted, other := newLinkedDisks(t, "link")
	client := newZFSClient(t)
	link := zvoldev.Link(wanted.dataset())
	right := must[string](t, "resolve")(filepath.EvalSymlinks(link))
	realhost.Sh(t, "ln", "-sfr", zvoldev.Link(other.dataset()), link)

	device := must[*os.File](t, "open")(client.OpenDevice(soon(t), wanted.dataset(), os.O_WRONLY))
	name, err := zvoldev.Name(int(device.Fd()))
	if step(t, errors.Join(err, device.Close())); name != wanted.dataset() {
		t.Errorf("opened %s", name)
	}
	realhost.Sh(t, "ln", "-sfr", right, link)
	wanted.remove()
	other.remove()
}

// A rollback and an adoption need the users of a disk, and a deletion removes its logical volumes.
func TestTheUsersOfAZvolNeedNoLink(t *testing.T) {
	wanted, other := newLinkedDisks(t, "users")
	realhost.Sh(t, "modprobe", "dm_mod")
	for _, v := range []*vol{wanted, other} {
		realhost.Sh(t, "dmsetup", "create", path.Base(v.id), "--uuid", "LVM-"+path.Base(v.id), "--table", "0 8 linear "+zvoldev.Link(v.dataset())+" 0")
	}
	realhost.Sh(t, "udevadm", "settle", "--timeout=60")
	realhost.Sh(t, "ln", "-sfr", zvoldev.Link(other.dataset()), zvoldev.Link(wanted.dataset()))
	realhost.Sh(t, "rm", zvoldev.Link(other.dataset()))
	zvols := blockdev.NewZvols(run.New(logrus.New()))
	step(t, zvols.ReleaseDevice(soon(t), wanted.dataset()))
	if left := realhost.Sh(t, "dmsetup", "ls"); strings.Contains(left, "users-wanted") || !strings.Contains(left, "users-other") {
		t.Errorf("these logical volumes are left: %s", left)
	}
	if users := must[[]string](t, "Users")(zvols.Users(t.Context(), other.dataset())); len(users) != 1 {
		t.Errorf("the users are %q", users)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := zvols.Users(ended, other.dataset()+"-absent"); !errors.Is(err, context.Canceled) {
		t.Errorf("the search has outlasted its call: %v", err)
	}
	wanted.remove()
	other.remove()
}

// Here, the link changes right after its check.
func TestAReadOnlyGrantNeverProtectsAnotherZvol(t *testing.T) {
	wanted, other := newLinkedDisks(t, "protect")
	link := zvoldev.Link(wanted.dataset())
	right := must[string](t, "resolve")(filepath.EvalSymlinks(link))
	wrong := must[string](t, "resolve")(filepath.EvalSymlinks(zvoldev.Link(other.dataset())))
	opener := zvol.NewOpener(logrus.New())
	opener.Open = func(path string) (zvol.Device, error) {
		defer realhost.Sh(t, "ln", "-sfr", wrong, link)
		return zvol.HostDevice(path)
	}
	size := must[int64](t, "parse")(strconv.ParseInt(strings.TrimSpace(realhost.Sh(t, "blockdev", "--getsize64", right)), 10, 64))
	step(t, localaccess.Linux{Zvols: opener}.PrepareDisk(soon(t), grant.Grant{Dataset: wanted.dataset(), ReadOnly: true}, size))
	if flags := strings.Fields(realhost.Sh(t, "blockdev", "--getro", right, wrong)); !slices.Equal(flags, []string{"1", "0"}) {
		t.Errorf("the read-only flags of the granted and the other zvol are %q", flags)
	}
	realhost.Sh(t, "ln", "-sfr", right, link)
	realhost.Sh(t, "blockdev", "--setrw", right, wrong)
	wanted.remove()
	other.remove()
}
