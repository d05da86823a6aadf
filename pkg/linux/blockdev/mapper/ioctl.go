package mapper

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/nosignal"
)

const (
	controlPath = "/dev/mapper/control"

	firstReplyBytes = 2 << 10
	maxReplyBytes   = 8 << 20
)

// The DM_UDEV flags of libdevmapper.h. udev's rules read them from the upper half of an event's cookie.
const (
	udevNoSubsystemRules = 0x02
	udevNoDiskRules      = 0x04
	udevNoOtherRules     = 0x08
	udevPrimarySource    = 0x40

	noScanCookie = (udevNoSubsystemRules | udevNoDiskRules | udevNoOtherRules | udevPrimarySource) << 16
)

var errTruncated = errors.New("the reply of device-mapper is truncated")

// request is an ioctl of include/uapi/linux/dm-ioctl.h.
type request struct {
	command       uintptr
	name, uuid    string
	flags, cookie uint32
	table         *Table
}

type reply struct {
	header unix.DmIoctl
	data   []byte
}

func (q request) send() (reply, error) {
	control, err := unix.Open(controlPath, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return reply{}, &os.PathError{Op: "open", Path: controlPath, Err: err}
	}
	defer unix.Close(control) //nolint:errcheck // nothing is buffered
	for room := firstReplyBytes; room <= maxReplyBytes; room *= 8 {
		buf, err := q.encode(room)
		if err != nil {
			return reply{}, err
		}
		if err := ioctl(control, q.command, buf); err != nil {
			return reply{}, err
		}
		if r, err := parseReply(buf); err != nil || r.header.Flags&unix.DM_BUFFER_FULL_FLAG == 0 {
			return r, err
		}
	}
	return reply{}, errTruncated
}

// ioctl blocks signals during the call. A signal aborts the wait for running I/O, and the kernel can
// then discard the new table (do_resume in drivers/md/dm-ioctl.c).
func ioctl(fd int, command uintptr, buf []byte) error {
	return nosignal.Do(func() error {
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), command, uintptr(unsafe.Pointer(&buf[0]))); errno != 0 {
			return errno
		}
		return nil
	})
}

// encode returns the request, followed by room zero bytes for the reply.
func (q request) encode(room int) (buf []byte, err error) {
	h := unix.DmIoctl{Version: [3]uint32{unix.DM_VERSION_MAJOR}, Data_start: unix.SizeofDmIoctl, Flags: q.flags, Event_nr: q.cookie}
	if len(q.name) >= len(h.Name) || len(q.uuid) >= len(h.Uuid) {
		return nil, unix.ENAMETOOLONG
	}
	copy(h.Name[:], q.name)
	copy(h.Uuid[:], q.uuid)
	buf = make([]byte, unix.SizeofDmIoctl)
	if q.table != nil {
		h.Target_count = 1
		if q.table.IsReadOnly {
			h.Flags |= unix.DM_READONLY_FLAG
		}
		t, head := q.table, q.table.Sectors-q.table.TailSectors
		if buf, err = appendTarget(buf, 0, head, t.Target, t.Params); err == nil && t.TailSectors > 0 {
			h.Target_count++
			buf, err = appendTarget(buf, head, t.TailSectors, t.Target, t.TailParams)
		}
		if err != nil {
			return nil, err
		}
	}
	buf = append(buf, make([]byte, room)...)
	h.Data_size = uint32(len(buf))
	_, err = binary.Encode(buf, binary.NativeEndian, h)
	return buf, err
}

func appendTarget(buf []byte, start, sectors uint64, target, params string) ([]byte, error) {
	const alignment = 8
	params += strings.Repeat("\x00", alignment-len(params)%alignment)
	spec := unix.DmTargetSpec{Sector_start: start, Length: sectors, Next: uint32(unix.SizeofDmTargetSpec + len(params))}
	copy(spec.Target_type[:len(spec.Target_type)-1], target)
	buf, err := binary.Append(buf, binary.NativeEndian, spec)
	return append(buf, params...), err
}

func parseReply(buf []byte) (r reply, err error) {
	if _, err := binary.Decode(buf, binary.NativeEndian, &r.header); err != nil || int64(r.header.Data_size) > int64(len(buf)) {
		return reply{}, errTruncated
	}
	if r.header.Data_start < r.header.Data_size {
		r.data = buf[r.header.Data_start:r.header.Data_size]
	}
	return r, nil
}

func (r reply) device() (Device, error) {
	h := r.header
	d := Device{
		Name: unix.ByteSliceToString(h.Name[:]), UUID: unix.ByteSliceToString(h.Uuid[:]),
		Major: unix.Major(h.Dev), Minor: unix.Minor(h.Dev),
		OpenCount: int(h.Open_count), IsSuspended: h.Flags&unix.DM_SUSPEND_FLAG != 0,
	}
	if h.Target_count == 0 {
		return d, nil
	}
	head, next, err := parseTarget(r.data, 0)
	tail := Table{Target: head.Target}
	if err == nil && h.Target_count > 1 {
		tail, _, err = parseTarget(r.data, next)
	}
	if err != nil {
		return Device{}, err
	}
	if h.Target_count > 2 || tail.Target != head.Target {
		return Device{}, fmt.Errorf("its table has %d targets instead of one", h.Target_count)
	}
	d.Table = Table{Sectors: head.Sectors + tail.Sectors, Target: head.Target, Params: head.Params, TailSectors: tail.Sectors, TailParams: tail.Params}
	d.Table.IsReadOnly = h.Flags&unix.DM_READONLY_FLAG != 0
	return d, nil
}

func parseTarget(data []byte, offset uint32) (_ Table, next uint32, err error) {
	var spec unix.DmTargetSpec
	data = data[min(int64(offset), int64(len(data))):]
	n, err := binary.Decode(data, binary.NativeEndian, &spec)
	if err != nil {
		return Table{}, 0, errTruncated
	}
	return Table{Sectors: spec.Length, Target: unix.ByteSliceToString(spec.Target_type[:]), Params: unix.ByteSliceToString(data[n:])}, spec.Next, nil
}

// parseNames reads a chain of struct dm_name_list. An empty list has no data, or the device number zero.
func parseNames(data []byte) (names []string, err error) {
	const nextAt, nameAt = 8, 12
	if len(data) <= nameAt || binary.NativeEndian.Uint64(data) == 0 {
		return nil, nil
	}
	for {
		names = append(names, unix.ByteSliceToString(data[nameAt:]))
		next := int64(binary.NativeEndian.Uint32(data[nextAt:]))
		if next == 0 {
			return names, nil
		}
		if next+nameAt >= int64(len(data)) {
			return nil, errTruncated
		}
		data = data[next:]
	}
}
