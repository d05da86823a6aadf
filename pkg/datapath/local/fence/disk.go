package fence

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
)

const sysBlock = "/sys/class/block"

// Protect sets or clears the write protection of a zvol. A read-only bind mount of a device accepts writes.
func Protect(device string, isReadOnly bool) error {
	return withFile(device, func(fd int) error {
		if isReadOnly {
			return unix.IoctlSetPointerInt(fd, unix.BLKROSET, 1)
		}
		return unix.IoctlSetPointerInt(fd, unix.BLKROSET, 0)
	})
}

func (s *survey) addZvol(ctx context.Context) error {
	d, err := zvoldev.Open(ctx, s.Dataset)
	if errors.Is(err, zvoldev.ErrNoDevice) {
		return nil
	}
	if err != nil {
		return err
	}
	s.zvol = d.Path
	return errors.Join(s.addDevice(filepath.Base(d.Path)), d.Close())
}

func numberOf(name string) (string, error) {
	text, err := os.ReadFile(filepath.Join(sysBlock, name, "dev"))
	return strings.TrimSpace(string(text)), err
}

// addDevice adds a block device with its partitions, and the devices that are stacked on them.
func (s *survey) addDevice(name string) error {
	number, err := numberOf(name)
	if err != nil {
		return ignoreGone(err)
	}
	major, minor, err := blockdev.ParseNumber(number)
	s.devices[unix.Mkdev(major, minor)] = name
	for _, pattern := range []string{name + "p[0-9]*", "holders/*"} {
		above, globErr := filepath.Glob(filepath.Join(sysBlock, name, pattern))
		for _, dir := range above {
			err = errors.Join(err, s.addDevice(filepath.Base(dir)))
		}
		err = errors.Join(err, globErr)
	}
	return err
}

// addLoops adds the loop devices that the zvol backs. The kubelet creates one for each raw block volume.
func (s *survey) addLoops() error {
	files, err := filepath.Glob("/sys/block/loop*/loop")
	for _, dir := range files {
		if !s.mayBack(dir) {
			continue
		}
		name := filepath.Base(filepath.Dir(dir))
		err = errors.Join(err, ignoreGone(withFile("/dev/"+name, func(fd int) error {
			info, err := unix.IoctlLoopGetStatus64(fd)
			if err != nil || !s.has(info.Rdevice) {
				return err
			}
			s.loops = append(s.loops, "/dev/"+name)
			return s.addDevice(name)
		})))
	}
	return err
}

// mayBack judges a loop device by the name of its file. Asking the device would access that file, which fails or
// hangs on an unrelated dead filesystem.
func (s *survey) mayBack(loopDir string) bool {
	content, err := os.ReadFile(loopDir + "/backing_file")
	path := strings.TrimSuffix(strings.TrimSpace(string(content)), " (deleted)")
	mayBeDevice := path == "/" || strings.HasPrefix(path, "/dev/") || slices.Contains(s.pods, filepath.Base(path))
	return err == nil && s.zvol != "" && mayBeDevice
}

// Thaw ends any freeze of the filesystem at dir, such as that of a backup hook whose pod has died. A frozen filesystem
// keeps its disk even after the last unmount, and its writers cannot be killed.
func Thaw(dir string) error {
	const fiThaw = 0xc0045878 // FITHAW in linux/fs.h
	err := withFile(dir, func(fd int) error { return unix.IoctlSetInt(fd, fiThaw, 0) })
	if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EIO) { // it is not frozen, or has shut down
		return nil
	}
	return err
}

// detachLoops detaches the loop devices of a disk. The kernel delays that while one is open.
func (s *survey) detachLoops(ctx context.Context, devices blockdev.Host) (err error) {
	for _, loop := range s.loops {
		if err := devices.ReleaseDevice(ctx, loop); err != nil { // the host's LVM scans loop devices too
			return fault.New(fault.Precondition, "cannot release volume %s: %w", s.VolumeID, err)
		}
		err = errors.Join(err, ignoreGone(withFile(loop, func(fd int) error { return unix.IoctlSetInt(fd, unix.LOOP_CLR_FD, 0) })))
	}
	s.loops = nil
	if err := errors.Join(err, s.addLoops()); err != nil || len(s.loops) == 0 {
		return err
	}
	return InUseError(s.Grant, s.loops)
}

// releaseDisk removes the unused devices on top of a zvol, and leaves it as an export expects it.
func (f Fence) releaseDisk(ctx context.Context, s *survey) error {
	if s.zvol == "" {
		return nil
	}
	err := errors.Join(mount.NewFilesystems(f.Runner).RemoveOverlay(ctx, s.Serial), blockdev.New(f.Runner).ReleaseDevice(ctx, s.zvol))
	if err != nil {
		return fault.New(fault.Precondition, "cannot release volume %s: %w", s.VolumeID, err)
	}
	// This finds a filesystem that is mounted where no process shows it, such as in an empty namespace.
	if blockdev.IsClaimed(s.zvol) {
		return fault.New(fault.Precondition, "volume %s is still in use on the storage host: see `lsblk %s` and `lsns -t mnt`", s.VolumeID, s.zvol)
	}
	return errors.Join(Protect(s.zvol, false), withFile(s.zvol, unix.Fsync))
}
