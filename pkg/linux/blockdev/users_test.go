package blockdev

import (
	"path/filepath"
	"slices"
	"testing"
)

// The NVMe target neither claims a device nor appears among its holders.
func TestUsersNamesAnNVMeSubsystem(t *testing.T) {
	h := newHost(t)
	device := filepath.Join(t.TempDir(), "zd0")
	h.write(device, "")
	h.write(filepath.Join(h.Proc, "self/mountinfo"), "")
	h.write(filepath.Join(h.Sys, "kernel/config/nvmet/subsystems/nqn.x/namespaces/1/device_path"), device+"\n")
	if got, err := h.users(t.Context(), device, "tank/v"); err != nil || !slices.Equal(got, []string{"the NVMe subsystem nqn.x"}) {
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
	if got, err := h.users(t.Context(), device, "tank/a b"); err != nil || !slices.Equal(got, []string{"the iSCSI backstore ours"}) {
		t.Errorf("%q, %v", got, err)
	}
}
