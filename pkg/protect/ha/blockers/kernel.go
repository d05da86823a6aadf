package blockers

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/linux/procs"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
)

// kernel has the calls that tests replace.
type kernel interface {
	// mountID returns the ID of the mount that contains path.
	mountID(path string) (int, error)
	// blockDevice returns the number of a block device, or zero for another file.
	blockDevice(path string) (uint64, error)
	// zvolName returns the dataset of a zvol or its partition, or "" for another device.
	zvolName(device uint64) (string, error)
	pin(pid int) (process, error)
	makePrivate(path string) error
	unmount(path string, detach bool) error
}

// process refers to one process, even after its PID has been reused.
type process interface {
	kill() error
	wait(deadline time.Time) error
	close() error
}

type host struct {
	kernel
	reader  procs.Reader
	timeout time.Duration // of each unmount, of the lookup of a zvol, and of the wait for killed processes
}

var local = host{linux{}, procs.Host, 10 * time.Second}

type linux struct{}

func (linux) mountID(path string) (int, error) { return procs.MountID(path) }

func (linux) blockDevice(path string) (uint64, error) {
	var stat unix.Stat_t
	if err := unix.Stat(path, &stat); err != nil || stat.Mode&unix.S_IFMT != unix.S_IFBLK {
		return 0, err
	}
	return stat.Rdev, nil
}

// zvolName reads the name from the driver, because a stale link in /dev/zvol can point to a zvol
// of another pool. Opening a zvol that is already open does no I/O.
func (linux) zvolName(device uint64) (string, error) {
	dir, err := os.Readlink(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(device), unix.Minor(device)))
	if err != nil || !strings.HasPrefix(filepath.Base(dir), "zd") {
		return "", err
	}
	fd, err := unix.Open("/dev/"+filepath.Base(dir), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return "", err
	}
	name, err := zvoldev.Name(fd)
	return name, errors.Join(err, unix.Close(fd))
}

func (linux) makePrivate(path string) error { return unix.Mount("", path, "", unix.MS_PRIVATE, "") }

func (linux) unmount(path string, detach bool) error {
	flags := unix.UMOUNT_NOFOLLOW
	if detach {
		flags |= unix.MNT_DETACH
	}
	return unix.Unmount(path, flags)
}

func (linux) pin(pid int) (process, error) {
	fd, err := unix.PidfdOpen(pid, 0)
	return pidfd(fd), err
}

type pidfd int

func (p pidfd) kill() error { return unix.PidfdSendSignal(int(p), unix.SIGKILL, nil, 0) }

func (p pidfd) close() error { return unix.Close(int(p)) }

func (p pidfd) wait(deadline time.Time) error {
	for {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(p), Events: unix.POLLIN}}, int(max(time.Until(deadline).Milliseconds(), 0)))
		if err == nil && n == 0 {
			return errTimeout
		}
		if err != unix.EINTR {
			return err
		}
	}
}
