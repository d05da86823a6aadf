package zfs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// module sends requests to the ZFS kernel module without starting a process. *hostModule is
// the only implementation outside tests.
type module interface {
	// properties returns the properties of a dataset or snapshot. It omits those for which
	// isConverted is false.
	properties(name string) (nvlist, error)
	// children passes the properties of each filesystem and zvol directly below parent to found.
	children(ctx context.Context, parent string, found func(name string, properties nvlist)) error
	loadKey(root string, key []byte) error
	// loadID returns a value that changes when the module is loaded again.
	loadID() uint64
	// isLastEvent reports whether the event queue is known to end with the event that has this number.
	isLastEvent(number uint64) bool
	damage(pool string) (Damage, error)
	poolProperties(pool string) (nvlist, error)
}

// UseModule lets Lookup, GetWithParent, Inherited, Space, ScanChildren, LoadKey, Damage, HasMultihost and Events send their requests
// directly to the ZFS kernel module. If that fails for any reason, they run zfs(8), which reports the cause.
// UseModule must be called before the client is used.
func (c *Client) UseModule() {
	c.module = &hostModule{device: "/dev/zfs", versionFile: "/sys/module/zfs/version"}
}

// moduleVersions lists the releases of OpenZFS whose requests and responses are known.
var moduleVersions = []string{"2.1.", "2.2.", "2.3.", "2.4."}

// These requests are values of zfs_ioc_t in include/sys/fs/zfs.h.
const (
	iocObjsetStats     = 0x5a12
	iocDatasetListNext = 0x5a14
	iocErrorLog        = 0x5a20
	iocDatasetName     = 0x5a24
	iocPoolProperties  = 0x5a27
	iocLoadKey         = 0x5a49
	iocEventsNext      = 0x5a81
	iocEventsSeek      = 0x5a83
)

// moduleRequest is zfs_cmd_t of include/sys/zfs_ioctl.h. The module copies the whole
// structure, whose size of about 14 kB varies between releases. The padding leaves room for that.
type moduleRequest struct {
	name                [4096]byte
	input, inputBytes   uint64
	output, outputBytes uint64
	_                   [16]byte // zc_nvlist_dst_filled to zc_history
	value               [8192]byte
	_                   [256]byte // zc_string
	guid                uint64
	_                   [16]byte // zc_nvlist_conf and its size
	cookie              uint64   // the position in a listing
	_                   [32]byte // zc_objset_type to zc_history_offset
	object              uint64
	_                   [8]byte // zc_iflags
	tail                [2 << 10]int32
}

// firstOutputBytes is enough for the properties of a volume, unless some are unusually long.
const firstOutputBytes = 16 << 10

type hostModule struct{ device, versionFile string }

func (m *hostModule) properties(name string) (list nvlist, err error) {
	err = m.use(func(c *connection) error {
		list, err = c.read(iocObjsetStats, name, 0)
		return err
	})
	return list, err
}

func (m *hostModule) children(ctx context.Context, parent string, found func(string, nvlist)) error {
	return m.use(func(c *connection) error {
		for ctx.Err() == nil {
			list, err := c.read(iocDatasetListNext, parent, c.request.cookie)
			if errors.Is(err, unix.ESRCH) {
				// ESRCH ends the listing, but the module also returns it if parent is missing. Read
				// parent to distinguish the two cases.
				_, err = c.read(iocObjsetStats, parent, 0)
				return err
			}
			if err != nil {
				return err
			}
			found(unix.ByteSliceToString(c.request.name[:]), list)
		}
		return ctx.Err()
	})
}

func (m *hostModule) loadKey(root string, key []byte) error {
	input := encodeKey(key)
	defer clear(input)
	return m.use(func(c *connection) error { return c.send(iocLoadKey, root, 0, input) })
}

// use opens the device for the duration of fn, provided that the module's version is known.
func (m *hostModule) use(fn func(*connection) error) error {
	version, err := os.ReadFile(m.versionFile)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(moduleVersions, func(v string) bool { return strings.HasPrefix(string(version), v) }) {
		return fmt.Errorf("ZFS module %s: %w", strings.TrimSpace(string(version)), errors.ErrUnsupported)
	}
	fd, err := unix.Open(m.device, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	return errors.Join(fn(&connection{fd: fd, request: &moduleRequest{}, output: make([]byte, firstOutputBytes)}), unix.Close(fd))
}

// connection is an open /dev/zfs with the buffers for its ioctls. The kernel writes its response
// into both: fixed fields into request, and the encoded properties into output.
type connection struct {
	fd      int
	request *moduleRequest
	output  []byte
}

// read sends a request whose response is a list of properties.
func (c *connection) read(request uintptr, name string, cookie uint64) (nvlist, error) {
	return c.readKept(request, name, cookie, isConverted)
}

// readKept is like read, but returns the properties for which keep is true.
func (c *connection) readKept(request uintptr, name string, cookie uint64, keep func(name []byte) bool) (nvlist, error) {
	err := c.send(request, name, cookie, nil)
	if needed := c.request.outputBytes; errors.Is(err, unix.ENOMEM) && needed > uint64(len(c.output)) {
		c.output = make([]byte, needed)
		err = c.send(request, name, cookie, nil)
	}
	if err != nil {
		return nil, err
	}
	return decodeNvlist(c.output, keep)
}

// send runs one ioctl.
func (c *connection) send(request uintptr, name string, cookie uint64, input []byte) error {
	r := c.request
	if len(name) >= len(r.name) || strings.ContainsRune(name, 0) {
		return unix.EINVAL // the module would act on a shorter name
	}
	var pinner runtime.Pinner
	defer pinner.Unpin()
	address := func(b []byte) uint64 {
		if len(b) == 0 {
			return 0
		}
		pinner.Pin(&b[0])
		return uint64(uintptr(unsafe.Pointer(&b[0])))
	}
	*r = moduleRequest{}
	copy(r.name[:], name)
	r.input, r.inputBytes, r.output, r.outputBytes, r.cookie = address(input), uint64(len(input)), address(c.output), uint64(len(c.output)), cookie
	return c.ioctl(request)
}

func (c *connection) ioctl(request uintptr) error {
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(c.fd), request, uintptr(unsafe.Pointer(c.request))); errno != 0 {
		return errno
	}
	return nil
}
