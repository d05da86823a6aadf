package nvme

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/failpoint"
	"github.com/tarn-csi/tarn/pkg/base/nosignal"
)

// driver holds the calls that make the kernel act. Each can block until a timeout of the kernel.
type driver interface {
	// connect creates a controller and returns its name. The options can contain keys.
	connect(options string) (string, error)
	// set writes an attribute. It does nothing if the controller is gone.
	set(c controller, attribute, value string) error
	// blocks requests the namespace's number of logical blocks from the target. If the target does not
	// respond within keepAliveSeconds, the kernel resets the controller (nvme_tcp_timeout).
	blocks(c controller) (uint64, error)
	// flush writes a device's dirty pages, and flushes the target's cache.
	flush(device string) error
}

type kernelDriver struct{}

func (kernelDriver) connect(options string) (name string, err error) {
	f, err := os.OpenFile("/dev/nvme-fabrics", os.O_RDWR, 0)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if err := write(f, options); err != nil {
		return "", err
	}
	var instance int
	if _, err := fmt.Fscanf(f, "instance=%d", &instance); err != nil {
		return "", fmt.Errorf("cannot read the number of the new controller: %w", err)
	}
	return fmt.Sprintf("nvme%d", instance), nil
}

func (kernelDriver) set(c controller, attribute, value string) error {
	err := withOwnFile(c, filepath.Join(c.dir, attribute), func(f *os.File) error { return write(f, value) })
	if isGone(err) {
		return nil
	}
	return err
}

// withOwnFile checks the controller after it has opened the file, because another volume can get the
// name of a deleted controller at any time.
func withOwnFile(c controller, path string, use func(*os.File) error) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	if err = c.checkExists(); err == nil {
		err = use(f)
	}
	return errors.Join(err, f.Close())
}

func write(f *os.File, text string) error {
	return failpoint.Do(context.Background(), failpoint.File, filepath.Base(f.Name()), func() error {
		return nosignal.Do(func() error {
			_, err := unix.Write(int(f.Fd()), []byte(text))
			return err
		})
	})
}

// adminCommand is struct nvme_passthru_cmd of include/uapi/linux/nvme_ioctl.h.
type adminCommand struct {
	opcode    uint8
	_         [3]byte
	namespace uint32
	_         [16]byte
	data      uint64
	_         uint32
	dataBytes uint32
	_         [24]byte
	timeoutMS uint32
	_         uint32
}

func (kernelDriver) blocks(c controller) (uint64, error) {
	const ioctlAdminCommand, identify = 0xc0484e41, 6
	page := make([]byte, 4096)
	var pinner runtime.Pinner
	pinner.Pin(&page[0])
	defer pinner.Unpin()
	command := adminCommand{opcode: identify, namespace: 1, data: uint64(uintptr(unsafe.Pointer(&page[0]))), dataBytes: uint32(len(page))}
	command.timeoutMS = keepAliveSeconds * 1000
	err := withOwnFile(c, "/dev/"+c.name, func(f *os.File) error {
		status, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), ioctlAdminCommand, uintptr(unsafe.Pointer(&command)))
		if errno != 0 {
			return errno
		}
		if status != 0 {
			return fmt.Errorf("the command ended with the status %#x", status)
		}
		return nil
	})
	return binary.LittleEndian.Uint64(page), err
}

func (kernelDriver) flush(device string) error {
	f, err := os.Open(device)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
