//go:build guest

package lio

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/datapath/export/zvol"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	testpoll "github.com/tarn-csi/tarn/test/poll"
)

// C13: zvols are exported as soon as `zfs create` returns, usually before their link exists.
// They are then unexported and destroyed.
func TestGuestC13FreshZvols(t *testing.T) {
	count := 20
	if testing.Short() {
		count = 4
	}
	h := guestHost(t)
	i := h.instance(t, "fresh")
	late := 0
	for k := range count {
		v := grants(h.volume(t, k), chapA)
		if _, err := os.Stat(v.Source); err != nil {
			late++
		}
		i.ensure(t, v)
		i.remove(t, v)
		destroy(t, v.Source)
	}
	t.Logf("%d of %d links were not there yet", late, count)
}

// C13: udev's queue is paused, so the link does not appear.
func TestGuestC13LinkIsHeldBack(t *testing.T) {
	h := guestHost(t)
	i := h.instance(t, "fresh")
	sh(t, "udevadm", "settle", "--timeout=60")
	sh(t, "udevadm", "settle")
	realhost.ControlUdev(t, "--stop-exec-queue")
	release := func() { realhost.ControlUdev(t, "--start-exec-queue") }
	defer release()
	v := grants(h.volume(t, 1), chapA)
	i.ensure(t, v)
	if _, err := os.Lstat(v.Source); err == nil {
		t.Error("something was made at the device's path")
	}
	i.remove(t, v)
}

// C13: udev failed to create the link and does not retry.
func TestGuestC13LinkIsNotMade(t *testing.T) {
	h := guestHost(t)
	i := h.instance(t, "fresh")
	const mask = "/run/udev/rules.d/60-zvol.rules"
	reload := func() { realhost.ControlUdev(t, "--reload") }
	must(t, os.MkdirAll(filepath.Dir(mask), 0o755), os.Symlink("/dev/null", mask))
	unmask := func() {
		if err := os.Remove(mask); err != nil && !errors.Is(err, os.ErrNotExist) {
			t.Error(err)
		}
		reload()
	}
	defer unmask()
	reload()
	v := grants(h.volume(t, 1), chapA)
	sh(t, "udevadm", "settle", "--timeout=60")
	if _, err := os.Lstat(v.Source); err == nil {
		t.Fatal("there is a link, without the rule that makes it")
	}
	unmask()
	i.ensure(t, v)
	i.wantLink(t, v)
	i.remove(t, v)
}

// udev has missed a rename, so the link points to another zvol.
func TestGuestStaleLinkIsCorrected(t *testing.T) {
	h := guestHost(t)
	i := h.instance(t, "fresh")
	v, other := grants(h.volume(t, 1), chapA), h.zvol(t)
	i.waitDevice(t, v.Source)
	i.waitDevice(t, other)
	sh(t, "udevadm", "settle", "--timeout=60")
	wrong, err := os.Readlink(other)
	must(t, err)
	must(t, os.Remove(v.Source), os.Symlink(wrong, v.Source))
	if _, err := zvol.HostDevice(v.Source); !errors.Is(err, zvoldev.ErrNoHint) {
		t.Fatalf("the link is not stale: %v", err)
	}
	i.ensure(t, v)
	i.wantLink(t, v)
	i.remove(t, v)
}

func TestGuestHostDevice(t *testing.T) {
	h := guestHost(t)
	i := h.instance(t, "fresh")
	path := h.zvol(t)
	d := i.waitDevice(t, path)
	sh(t, "udevadm", "settle", "--timeout=60")
	var st unix.Stat_t
	must(t, unix.Stat(path, &st))
	if d.Major != unix.Major(st.Rdev) || d.Minor != unix.Minor(st.Rdev) || d.SizeBytes != zvolBytes {
		t.Errorf("%+v", d)
	}

	// A link that still names another zvol, as after a rename or a destroy.
	target, err := os.Readlink(path)
	must(t, err)
	stale := zvoldev.Link(guestPool + "/stale")
	must(t, os.Symlink(target, stale))
	defer func() { _ = os.Remove(stale) }()
	if d, err := zvol.HostDevice(stale); !errors.Is(err, zvoldev.ErrNoHint) {
		t.Errorf("a link to another zvol: %+v, %v", d, err)
	}

	// This block device is under /dev/zvol but is not a zvol.
	foreign := zvoldev.Link(guestPool + "/foreign")
	must(t, os.Symlink("/dev/vda", foreign))
	defer func() { _ = os.Remove(foreign) }()
	if _, err := os.Stat("/dev/vda"); err == nil {
		if d, err := zvol.HostDevice(foreign); err == nil {
			t.Errorf("a link to a disk: %+v", d)
		}
	}

	// A dataset name may contain a space.
	blank := guestPool + "/with blank"
	sh(t, "zfs", "create", "-s", "-V", fmt.Sprint(zvolBytes), blank)
	i.waitDevice(t, zvoldev.Link(blank))
}

// wantLink waits until udev has linked the volume's device. Ensure triggers udev only while that is idle.
func (i *instance) wantLink(t *testing.T, v export.Volume) {
	t.Helper()
	device := i.waitDevice(t, v.Source).Path
	testpoll.Until(t, "the repaired link", func() bool {
		i.ensure(t, v)
		linked, err := filepath.EvalSymlinks(v.Source)
		return err == nil && linked == device
	})
}

// waitDevice returns the device of a new zvol.
func (i *instance) waitDevice(t *testing.T, path string) (found zvol.Device) {
	t.Helper()
	must(t, i.zvols.With(t.Context(), path, zvolBytes, func() (bool, error) { return false, nil }, func(d zvol.Device) error {
		found = d
		return nil
	}))
	return found
}

// C13: a zvol reuses the name of a just destroyed zvol. Its link appears, disappears when
// udev removes the old device, and appears again.
func TestGuestC13NameUsedAgain(t *testing.T) {
	h := guestHost(t)
	i := h.instance(t, "fresh")
	path := h.zvol(t)
	rounds := 10
	if testing.Short() {
		rounds = 3
	}
	for k := range rounds {
		v := grants(volumeOn(path, k), chapA)
		i.ensure(t, v)
		i.remove(t, v)
		destroy(t, path)
		sh(t, "zfs", "create", "-s", "-V", fmt.Sprint(zvolBytes), "-o", "volmode=dev", zvolName(path))
	}
}

// C50: after a boot no module is loaded; Ready loads them by itself.
func TestGuestC50ReadyLoadsTheModules(t *testing.T) {
	h := guestHost(t)
	log := logrus.New()
	i := h.instanceWith(t, "fresh", func(c *Config) { c.Runner = run.New(log) })
	t.Cleanup(func() { must(t, i.Ready(context.Background())) })
	must(t, h.fs.Rmdir(fabricDir))
	sh(t, "modprobe", "-r", "iscsi_target_mod")
	// The kernel also loads backends other than iblock.
	backends, err := os.ReadDir("/sys/module/target_core_mod/holders")
	must(t, err)
	for _, b := range backends {
		sh(t, "modprobe", "-r", b.Name())
	}
	if _, err := os.Stat("/sys/module/target_core_mod"); err == nil {
		sh(t, "modprobe", "-r", "target_core_mod")
	}
	if list, err := i.List(t.Context()); err != nil || len(list) > 0 {
		t.Errorf("List without modules: %v, %v", list, err)
	}
	v := grants(h.volume(t, 1), chapA)
	if err := i.Ensure(t.Context(), v); !errors.Is(err, fault.Unavailable) {
		t.Errorf("Ensure without modules: %v", err)
	}
	i.remove(t, v)
	for range 2 {
		if err := i.Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	i.ensure(t, v)
	i.remove(t, v)
}

func TestGuestALinkThatChangesAfterItsCheckExportsNoOtherZvol(t *testing.T) {
	h := guestHost(t)
	i := h.instance(t, "a")
	v, other := grants(h.volume(t, 1), chapA), grants(h.volume(t, 2), chapA)
	i.waitDevice(t, v.Source)
	i.waitDevice(t, other.Source)
	sh(t, "udevadm", "settle", "--timeout=60")
	right, rightErr := filepath.EvalSymlinks(v.Source)
	wrong, err := filepath.EvalSymlinks(other.Source)
	must(t, rightErr, err)
	i.zvols.Open = func(path string) (zvol.Device, error) {
		defer sh(t, "ln", "-sfr", wrong, v.Source)
		return zvol.HostDevice(path)
	}
	i.ensure(t, v) // it compares the backstore's device number
	i.zvols.Open = zvol.HostDevice
	sh(t, "ln", "-sfr", right, v.Source)
	i.ensure(t, other)
	i.remove(t, v)
	i.remove(t, other)
}
