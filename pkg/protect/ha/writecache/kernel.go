package writecache

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"runtime"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

var (
	errRefused   = errors.New("the device refused the command")
	errAttention = errors.New("the device reported a unit attention")
)

// kernel has the calls that tests replace. A name is relative to /dev.
type kernel interface {
	sysfsDir(disk string) (string, error)
	store(file, value string) error
	sync(name string) error
	scsi(name string, cdb, data []byte) (transferred int, err error)
	nvme(name string, command nvmeCommand, data []byte) (result uint32, err error)
	targets(name string) ([]string, error)
}

type host struct {
	kernel
	// pauseTimeout limits the wait for a pause in the writes to a virtio disk.
	pauseTimeout time.Duration
}

var local = host{linux{}, 5 * time.Second}

type linux struct{}

func (linux) sysfsDir(disk string) (string, error) {
	number, err := deviceNumber(disk)
	return fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(number), unix.Minor(number)), err
}

func (linux) store(file, value string) error { return os.WriteFile(file, []byte(value+"\n"), 0) }

func (linux) sync(name string) error { return withDevice(name, unix.Fsync) }

// sgHeader is struct sg_io_hdr in scsi/sg.h.
type sgHeader struct {
	id, direction            int32
	cdbBytes, senseBytes     uint8
	_                        uint16
	dataBytes                uint32
	data, cdb, sense         *byte
	timeoutMillis            uint32
	_                        [2]uint32
	_                        uintptr
	status                   uint8
	_                        [3]uint8
	hostStatus, driverStatus uint16
	residual                 int32
	_                        [2]uint32
}

func (linux) scsi(name string, cdb, data []byte) (int, error) {
	const sgIO, noData, toDevice, fromDevice, checkCondition = 0x2285, -1, -2, -3, 2
	var sense [32]byte
	h := sgHeader{
		id: 'S', direction: fromDevice, timeoutMillis: uint32(timeout.Milliseconds()),
		cdb: &cdb[0], cdbBytes: uint8(len(cdb)),
		data: unsafe.SliceData(data), dataBytes: uint32(len(data)),
		sense: &sense[0], senseBytes: uint8(len(sense)),
	}
	switch cdb[0] {
	case modeSelect6, modeSelect10:
		h.direction = toDevice
	case synchronizeCache:
		h.direction = noData
	}
	_, err := ioctl(name, sgIO, unsafe.Pointer(&h))
	if h.status == checkCondition {
		err = senseError(sense)
	} else if h.status != 0 || h.hostStatus != 0 || h.driverStatus != 0 {
		err = fmt.Errorf("SCSI status %#x, host status %#x, driver status %#x", h.status, h.hostStatus, h.driverStatus)
	}
	return len(data) - min(max(int(h.residual), 0), len(data)), err
}

// nvmeCommand is struct nvme_passthru_cmd in linux/nvme_ioctl.h.
type nvmeCommand struct {
	opcode                uint8
	_                     [3]uint8
	namespace             uint32
	_                     [4]uint32
	address               uint64
	_, dataBytes, dword10 uint32
	_                     [5]uint32
	timeoutMillis, result uint32
}

func (linux) nvme(name string, command nvmeCommand, data []byte) (uint32, error) {
	const adminCommand, ioCommand = 0xc0484e41, 0xc0484e43
	request := uintptr(adminCommand)
	if command.opcode == nvmeFlush {
		request = ioCommand
	}
	if len(data) > 0 {
		var pinner runtime.Pinner
		pinner.Pin(&data[0])
		defer pinner.Unpin()
		command.address, command.dataBytes = uint64(uintptr(unsafe.Pointer(&data[0]))), uint32(len(data))
	}
	command.timeoutMillis = uint32(timeout.Milliseconds())
	status, err := ioctl(name, request, unsafe.Pointer(&command))
	if err == nil && status != 0 {
		err = fmt.Errorf("%w (NVMe status %#x)", errRefused, status)
	}
	return command.result, err
}

// targets reads the status of a device-mapper device, because its table can contain keys.
func (linux) targets(name string) ([]string, error) {
	number, err := deviceNumber("/dev/" + name)
	if err != nil {
		return nil, err
	}
	var status struct {
		unix.DmIoctl
		specs [64 << 10]byte
	}
	status.DmIoctl = unix.DmIoctl{
		Version: [3]uint32{unix.DM_VERSION_MAJOR}, Data_size: uint32(unsafe.Sizeof(status)),
		Dev: number, Flags: unix.DM_NOFLUSH_FLAG,
	}
	if _, err := ioctl("mapper/control", unix.DM_TABLE_STATUS, unsafe.Pointer(&status)); err != nil {
		return nil, err
	}
	if status.Flags&unix.DM_BUFFER_FULL_FLAG != 0 {
		return nil, errors.New("the table is too large")
	}
	var targets []string
	var spec unix.DmTargetSpec
	for range status.Target_count {
		if _, err := binary.Decode(status.specs[spec.Next:], binary.NativeEndian, &spec); err != nil {
			return nil, err
		}
		targets = append(targets, unix.ByteSliceToString(spec.Target_type[:]))
	}
	return targets, nil
}

func deviceNumber(path string) (uint64, error) {
	var stat unix.Stat_t
	if err := unix.Stat(path, &stat); err != nil {
		return 0, err
	}
	if stat.Mode&unix.S_IFMT != unix.S_IFBLK {
		return 0, unix.ENOTBLK
	}
	return stat.Rdev, nil
}

func ioctl(name string, request uintptr, argument unsafe.Pointer) (result uintptr, err error) {
	err = withDevice(name, func(fd int) error {
		var errno unix.Errno
		if result, _, errno = unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(argument)); errno != 0 {
			return errno
		}
		return nil
	})
	return result, err
}

// withDevice opens the device read-only, because udev probes a disk whenever a writer closes it.
func withDevice(name string, use func(fd int) error) error {
	fd, err := unix.Open("/dev/"+name, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("cannot open /dev/%s: %w", name, err)
	}
	return errors.Join(use(fd), unix.Close(fd))
}
