//go:build guest

package writecache

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/poll"
)

func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %q: %v: %s", name, args, err, out)
	}
	return strings.TrimSpace(string(out))
}

func undo(t *testing.T, name string, args ...string) {
	t.Cleanup(func() {
		run(t, "udevadm", "settle")
		run(t, name, args...)
	})
}

func requireGuest(t *testing.T) {
	if os.Getenv("TARN_GUEST") != "1" {
		t.Skip("changes disks: run it with hack/guest-tests")
	}
}

// await returns the first path that matches pattern, once udev is idle.
func await(t *testing.T, pattern string) string {
	t.Helper()
	var paths []string
	poll.Until(t, pattern, func() bool {
		paths, _ = filepath.Glob(pattern)
		return len(paths) > 0
	})
	run(t, "udevadm", "settle")
	return paths[0]
}

// switchOff disables the cache of a disk that is held exclusively, as by DRBD.
func switchOff(t *testing.T, disk string) {
	t.Helper()
	held, err := os.OpenFile(disk, os.O_RDONLY|os.O_EXCL, 0)
	must(t, err)
	defer held.Close()
	events := func() string {
		run(t, "udevadm", "settle")
		return run(t, "cat", "/sys/kernel/uevent_seqnum")
	}
	if err := Check(disk); !errors.Is(err, ErrOn) {
		t.Fatalf("Check: %v", err)
	}
	var before string
	for _, want := range []bool{true, false} {
		before = events() // The switch itself can cause an event: a SCSI disk reports its changed page.
		start := time.Now()
		if changed, err := Disable(disk); changed != want || err != nil {
			t.Fatalf("Disable: %t, %v, want %t", changed, err, want)
		}
		t.Logf("%s: changed %t in %s", disk, want, time.Since(start))
	}
	must(t, Check(disk))
	if events() != before {
		t.Error("the kernel sent a udev event")
	}
}

func TestRealVirtio(t *testing.T) {
	requireGuest(t)
	const file = "/sys/block/vda/cache_type"
	original := run(t, "cat", file)
	t.Cleanup(func() { must(t, local.store(file, original)) })
	must(t, local.store(file, writeBack))
	switchOff(t, "/dev/disk/by-id/virtio-disk0")
}

func scsiDebug(t *testing.T) (disk, dir string) {
	requireGuest(t)
	run(t, "modprobe", "sd_mod")
	run(t, "modprobe", "scsi_debug", "num_parts=2", "dev_size_mb=16")
	undo(t, "rmmod", "scsi_debug")
	dir = filepath.Dir(await(t, "/sys/bus/pseudo/drivers/scsi_debug/adapter0/host*/target*/*/block/*/sd*2"))
	return "/dev/" + filepath.Base(dir), dir
}

func TestRealSCSI(t *testing.T) {
	disk, dir := scsiDebug(t)
	file := await(t, dir+"/device/scsi_disk/*/cache_type")
	must(t, local.store(file, "temporary "+writeThrough))
	switchOff(t, disk)
	if got := run(t, "cat", file); got != writeBack {
		t.Errorf("the kernel sends no flushes: cache_type is %q", got)
	}

	must(t, local.store(file, writeBack))
	run(t, "sg_reset", "--device", disk)
	switchOff(t, disk+"1")

	must(t, local.store(file, writeBack))
	run(t, "modprobe", "dm_mod")
	run(t, "dmsetup", "create", "--concise", "plain,,,,0 2048 linear "+disk+"1 0,2048 2048 linear "+disk+"1 4096")
	undo(t, "dmsetup", "remove", "plain")
	switchOff(t, "/dev/mapper/plain")

	run(t, "dmsetup", "create", "cached", "--table", "0 2048 writecache s /dev/mapper/plain "+disk+"2 4096 0")
	undo(t, "dmsetup", "remove", "cached")
	for path, want := range map[string]string{"/dev/mapper/cached": "dm-writecache", "/dev/null": "block device"} {
		if err := Check(path); err == nil || errors.Is(err, ErrOn) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// The kernel's target always reports a cache, and refuses to disable it.
func TestRealNVMeThatRefuses(t *testing.T) {
	disk, _ := scsiDebug(t)
	const subsystem, port = "/sys/kernel/config/nvmet/subsystems/writecache", "/sys/kernel/config/nvmet/ports/77"
	run(t, "modprobe", "-a", "nvmet-tcp", "nvme-tcp")
	for _, dir := range []string{subsystem, subsystem + "/namespaces/1", port} {
		must(t, os.Mkdir(dir, 0o755))
		undo(t, "rmdir", dir)
	}
	for _, s := range [][2]string{
		{subsystem + "/attr_allow_any_host", "1"}, {subsystem + "/namespaces/1/device_path", disk}, {subsystem + "/namespaces/1/enable", "1"},
		{port + "/addr_trtype", "tcp"}, {port + "/addr_adrfam", "ipv4"}, {port + "/addr_traddr", "127.0.0.1"}, {port + "/addr_trsvcid", "4477"},
	} {
		must(t, local.store(s[0], s[1]))
	}
	must(t, os.Symlink(subsystem, port+"/subsystems/writecache"))
	undo(t, "rm", port+"/subsystems/writecache")
	must(t, local.store("/dev/nvme-fabrics", "transport=tcp,traddr=127.0.0.1,trsvcid=4477,nqn=writecache"))
	controller := await(t, "/sys/class/nvme-fabrics/ctl/nvme*")
	t.Cleanup(func() { must(t, local.store(controller+"/delete_controller", "1")) })
	changed, err := Disable(await(t, "/dev/"+filepath.Base(controller)+"n1"))
	if changed || !errors.Is(err, ErrOn) || !strings.Contains(err.Error(), "cannot set feature") {
		t.Errorf("Disable: %t, %v", changed, err)
	}
}
