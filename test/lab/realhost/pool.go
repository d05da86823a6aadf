package realhost

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// Pool is a pool on a file.
type Pool struct {
	Name  string
	Bytes int64
	// Mountpoint names the directory in which the pool is mounted. If empty, the pool is not
	// mounted.
	Mountpoint string
	// Options are additional arguments for `zpool create`.
	Options []string

	dir   string
	zvols int
}

// Dir returns the pool's mount point.
func (p *Pool) Dir() string { return filepath.Join(p.dir, p.Mountpoint) }

// Up creates the pool, after removing any leftover of a killed run. It fails outside a
// guest.
func (p *Pool) Up() error {
	if os.Getenv("TARN_GUEST") != "1" {
		return errors.New("these tests change the machine: run them in a guest (hack/guest-tests)")
	}
	if Run("zpool", "list", p.Name) == nil {
		if err := Run("zpool", "destroy", "-f", p.Name); err != nil {
			return err
		}
	}
	var err error
	if p.dir, err = os.MkdirTemp("", p.Name+"-"); err != nil {
		return err
	}
	file, mountpoint := filepath.Join(p.dir, "disk"), "none"
	if p.Mountpoint != "" {
		mountpoint = p.Dir()
	}
	args := append([]string{"create", "-m", mountpoint}, p.Options...)
	return errors.Join(os.WriteFile(file, nil, 0o600), os.Truncate(file, p.Bytes), Run("zpool", append(args, p.Name, file)...))
}

// Down destroys the pool.
func (p *Pool) Down() error {
	if p.dir == "" {
		return nil
	}
	if err := Run("zpool", "destroy", "-f", p.Name); err != nil {
		return err
	}
	return os.RemoveAll(p.dir)
}

// Run creates the pool, runs the tests between the before and after hooks, and returns the
// exit status.
func (p *Pool) Run(m *testing.M, before, after func() error) int {
	err := p.Up()
	if err == nil {
		err = before()
	}
	code := 1
	if err == nil {
		code = m.Run()
	}
	if err = errors.Join(err, after(), p.Down()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return code
}

// Nothing is a no-op hook for Pool.Run.
func Nothing() error { return nil }

// Zvol creates a sparse zvol for the duration of the test and waits for its device.
//
// Set volmode=dev on the pool. Setting it on the zvol makes ZFS create, remove and recreate
// the device.
func (p *Pool) Zvol(t testing.TB, sizeBytes int64) (name, device string) {
	t.Helper()
	p.zvols++
	name = fmt.Sprintf("%s/v%d", p.Name, p.zvols)
	Sh(t, "zfs", "create", "-s", "-o", "volblocksize=16k", "-V", fmt.Sprint(sizeBytes), name)
	p.DestroyAtEnd(t, name)
	return name, Device(t, name)
}

// DestroyAtEnd destroys a dataset with its snapshots when the test has ended.
func (p *Pool) DestroyAtEnd(t testing.TB, dataset string) {
	t.Cleanup(func() { Unmounting(t, "zfs", "destroy", "-r", dataset) })
}

// Device waits for a zvol's device and for udev to settle. A late event may still arrive for
// an earlier zvol with the same device number.
func Device(t testing.TB, zvol string) string {
	t.Helper()
	device := "/dev/zvol/" + zvol
	await(t, "quiet in udev", func() bool { return Run("udevadm", "settle", "--timeout=60") == nil })
	await(t, device, func() bool {
		st, err := os.Stat(device)
		return err == nil && st.Mode()&os.ModeDevice != 0
	})
	return device
}

// ControlUdev sends udev a flag of `udevadm control`. It retries, because udevd can drop the connection on a busy machine.
func ControlUdev(t testing.TB, flag string) {
	t.Helper()
	await(t, "udev to accept "+flag, func() bool { return Run("udevadm", "control", flag) == nil })
}
