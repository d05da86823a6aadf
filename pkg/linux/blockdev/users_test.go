package blockdev

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// A virtual machine has its disk open without claiming it.
func TestUsersNamesAProcessThatHasTheDeviceOpen(t *testing.T) {
	for comm, want := range map[string][]string{"qemu-system-x86": {"qemu-system-x86 (process 77)"}, "(udev-worker)": nil} {
		h := newHost(t)
		device := filepath.Join(t.TempDir(), "zd0")
		h.write(device, "")
		h.write(filepath.Join(h.Proc, "self/mountinfo"), "")
		h.write(filepath.Join(h.Proc, "77/comm"), comm+"\n")
		h.write(filepath.Join(h.Proc, "77/fd/0"), "")
		if err := os.Symlink(device, filepath.Join(h.Proc, "77/fd/3")); err != nil {
			t.Fatal(err)
		}
		if got, err := h.users(device, "tank/v"); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %q, %v", comm, got, err)
		}
	}
}

// The NVMe target neither claims a device nor appears among its holders.
func TestUsersNamesAnNVMeSubsystem(t *testing.T) {
	h := newHost(t)
	device := filepath.Join(t.TempDir(), "zd0")
	h.write(device, "")
	h.write(filepath.Join(h.Proc, "self/mountinfo"), "")
	h.write(filepath.Join(h.Sys, "kernel/config/nvmet/subsystems/nqn.x/namespaces/1/device_path"), device+"\n")
	if got, err := h.users(device, "tank/v"); err != nil || !slices.Equal(got, []string{"the NVMe subsystem nqn.x"}) {
		t.Errorf("%q, %v", got, err)
	}
}

func TestUsersNamesABackstoreWhoseLinkIsLost(t *testing.T) {
	h := newHost(t)
	device := filepath.Join(t.TempDir(), "zd0")
	h.write(device, "")
	h.write(filepath.Join(h.Proc, "self/mountinfo"), "")
	h.write(filepath.Join(h.Sys, "kernel/config/target/core/iblock_0/ours/udev_path"), "/dev/zvol/tank/a+b\n")
	h.write(filepath.Join(h.Sys, "kernel/config/target/core/iblock_0/other/udev_path"), "/dev/zvol/tank/a\n")
	if got, err := h.users(device, "tank/a b"); err != nil || !slices.Equal(got, []string{"the iSCSI backstore ours"}) {
		t.Errorf("%q, %v", got, err)
	}
}
