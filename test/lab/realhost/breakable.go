package realhost

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// BreakablePool is a 256 MiB pool on a disk that a test can make fail.
type BreakablePool struct {
	Name string

	t              testing.TB
	mapping, table string
	broken         bool
}

// NewBreakablePool creates the pool with the given `zpool create` options. It is destroyed
// when the test ends.
func NewBreakablePool(t testing.TB, name string, options ...string) *BreakablePool {
	t.Helper()
	const bytes = 256 << 20
	image := filepath.Join(t.TempDir(), "disk")
	if err := errors.Join(os.WriteFile(image, nil, 0o600), os.Truncate(image, bytes)); err != nil {
		t.Fatal(err)
	}
	Sh(t, "modprobe", "-a", "loop", "dm_mod")
	f := &BreakablePool{Name: name, t: t, mapping: name, table: fmt.Sprintf("0 %d linear %s 0", bytes/512, loopDevice(t, image))}
	Sh(t, "dmsetup", "create", f.mapping, "--table", f.table)
	t.Cleanup(func() {
		if err := Run("dmsetup", "remove", "--retry", f.mapping); err != nil {
			t.Error(err)
		}
	})
	Sh(t, "zpool", append(append([]string{"create", "-f", "-o", "cachefile=none"}, options...), name, f.Device())...)
	t.Cleanup(func() {
		f.Heal()
		// The kernel's caches may keep previously exported filesystems busy for a while.
		await(t, "the end of pool "+name, func() bool {
			return Run("zpool", "list", name) != nil || Run("zpool", "destroy", "-f", name) == nil
		})
	})
	return f
}

// Device returns the path of the disk.
func (f *BreakablePool) Device() string { return "/dev/mapper/" + f.mapping }

// Break makes all I/O on the disk fail. The next write suspends the pool.
func (f *BreakablePool) Break() {
	f.t.Helper()
	f.broken = true
	Sh(f.t, "dmsetup", "wipe_table", f.mapping)
}

// Heal restores the disk with its data and resumes the pool.
func (f *BreakablePool) Heal() {
	f.t.Helper()
	if !f.broken {
		return
	}
	f.broken = false
	Sh(f.t, "dmsetup", "load", f.mapping, "--table", f.table)
	Sh(f.t, "dmsetup", "resume", f.mapping)
	Sh(f.t, "zpool", "clear", f.Name)
}

// Suspended reports whether the pool is suspended.
func (f *BreakablePool) Suspended() bool {
	f.t.Helper()
	return Sh(f.t, "zpool", "list", "-H", "-o", "health", f.Name) == "SUSPENDED\n"
}

// loopDevice attaches a file to a loop device, as losetup(8) does.
func loopDevice(t testing.TB, image string) string {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	must(err)
	defer control.Close() //nolint:errcheck // only used to get a device number
	n, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
	must(err)
	backing, err := os.OpenFile(image, os.O_RDWR, 0)
	must(err)
	defer backing.Close() //nolint:errcheck // the loop device keeps its own reference
	device := fmt.Sprintf("/dev/loop%d", n)
	loop, err := os.OpenFile(device, os.O_RDWR, 0)
	must(err)
	must(unix.IoctlSetInt(int(loop.Fd()), unix.LOOP_SET_FD, int(backing.Fd())))
	t.Cleanup(func() {
		if err := errors.Join(unix.IoctlSetInt(int(loop.Fd()), unix.LOOP_CLR_FD, 0), loop.Close()); err != nil {
			t.Errorf("detach %s: %v", device, err)
		}
	})
	return device
}
