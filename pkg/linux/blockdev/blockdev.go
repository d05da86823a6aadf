// Package blockdev finds out what is using a block device, such as a mount or a process. The
// package can also deactivate LVM logical volumes on the device, but only if they are not
// open.
package blockdev

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/linux/procs"
)

// Runner runs commands. *run.Runner implements it.
type Runner interface {
	Run(ctx context.Context, c run.Cmd) ([]byte, error)
}

// Host gives access to the block devices of a machine.
type Host struct {
	Runner Runner
	// Proc, Sys and Dev are /proc, /sys and /dev, except in tests.
	Proc, Sys, Dev string
	// Processes is procs.Host, except in tests.
	Processes procs.Reader
	// Number returns the number of a block device. Tests replace it.
	Number func(path string) (major, minor uint32, ok bool)
}

// New returns the Host for this machine.
func New(r Runner) Host {
	return Host{Runner: r, Proc: "/proc", Sys: "/sys", Dev: "/dev", Processes: procs.Host, Number: Number}
}

// Number returns the number of the block device at path, or false if there is no
// such device.
func Number(path string) (major, minor uint32, ok bool) {
	ma, mi, err := mount.DeviceNumber(path)
	return uint32(ma), uint32(mi), err == nil
}

// ParseNumber reads MAJOR:MINOR.
func ParseNumber(s string) (major, minor uint32, err error) {
	x, y, _ := strings.Cut(s, ":")
	ma, err1 := strconv.ParseUint(x, 10, 32)
	mi, err2 := strconv.ParseUint(y, 10, 32)
	return uint32(ma), uint32(mi), errors.Join(err1, err2)
}

// holders returns the devices that are built directly on a disk or a partition.
func (h Host) holders(name string) ([]string, error) {
	return listDir(filepath.Join(h.Sys, "class/block", name, "holders"))
}

// listDir returns the names in a directory. A missing directory counts as empty.
func listDir(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = e.Name()
	}
	return names, err
}

// readAttribute reads a file of sysfs or procfs and trims white space.
func readAttribute(dir, name string) (string, error) {
	b, err := os.ReadFile(filepath.Join(dir, name))
	return strings.TrimSpace(string(b)), err
}

// DropCache discards the cached pages of a device. An iSCSI target writes past that cache, so blkid could otherwise
// read what the device held before its first use.
func DropCache(device string) error {
	f, err := os.Open(device)
	if err != nil {
		return err
	}
	return errors.Join(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
}
