// Package mapper manages device-mapper devices that have one type of target. It needs neither dmsetup nor
// udev, and it tells udev not to scan the devices. In a container, use it after hostroot.Enter.
package mapper

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// SectorBytes is the unit of all lengths in a table.
const SectorBytes = 512

// ErrNotFound means that no device has the given name.
var ErrNotFound = errors.New("no such device")

// Table maps a whole device to one target. The kernel loads the target's module on demand.
type Table struct {
	Sectors uint64
	// Target is a type such as "linear".
	Target string
	// Params are the target's arguments. The kernel reports devices in them as MAJOR:MINOR.
	Params string
	// IsReadOnly write-protects the device.
	IsReadOnly bool
	// TailSectors is the number of sectors at the end that have TailParams instead. It is usually zero.
	TailSectors uint64
	TailParams  string
}

// Device is the state of a mapped device.
type Device struct {
	Name, UUID   string
	Major, Minor uint32
	OpenCount    int
	// IsSuspended is true while the device queues all I/O. Reload ends that.
	IsSuspended bool
	// Table is zero after an interrupted Create. Reload completes such a device.
	Table Table
}

// Path returns the device's node, which the kernel creates in devtmpfs together with the first table.
func (d Device) Path() string { return fmt.Sprintf("/dev/dm-%d", d.Minor) }

// Mapper is the interface of Kernel. Its methods may be called concurrently for different devices.
type Mapper interface {
	// Create creates an active device. uuid may be empty. If the name is taken, or another user has
	// claimed the underlying device, the error matches unix.EBUSY.
	Create(name, uuid string, t Table) (Device, error)
	// Reload replaces the table and resumes the device. It waits for running I/O, but freezes no filesystem.
	Reload(name string, t Table) error
	// Get returns a device with its active table, or ErrNotFound.
	Get(name string) (Device, error)
	// Remove removes a device. A missing device is not an error. If it is open, the error matches unix.EBUSY.
	Remove(name string) error
	// List returns the names of all devices, including those of other programs.
	List() ([]string, error)
}

// Kernel is this machine's device-mapper. Its errors match fs.ErrNotExist if the module dm_mod is
// missing. With systemd, the first call loads that module.
type Kernel struct{}

var _ Mapper = Kernel{}

// Create implements Mapper.
func (k Kernel) Create(name, uuid string, t Table) (Device, error) {
	if _, err := (request{command: unix.DM_DEV_CREATE, name: name, uuid: uuid}).send(); err != nil {
		return Device{}, fmt.Errorf("cannot create the mapped device %s: %w", name, err)
	}
	if err := k.Reload(name, t); err != nil {
		return Device{}, errors.Join(err, k.Remove(name))
	}
	return k.Get(name)
}

// Reload implements Mapper.
func (Kernel) Reload(name string, t Table) error {
	if _, err := (request{command: unix.DM_TABLE_LOAD, name: name, table: &t}).send(); err != nil {
		return fmt.Errorf("cannot load the table %q into the mapped device %s: %w", t.Target+" "+t.Params, name, err)
	}
	// Without DM_SUSPEND_FLAG, this one call suspends, swaps the tables and resumes.
	resume := request{command: unix.DM_DEV_SUSPEND, name: name, flags: unix.DM_SKIP_LOCKFS_FLAG, cookie: noScanCookie}
	if _, err := resume.send(); err != nil {
		return fmt.Errorf("cannot resume the mapped device %s: %w", name, err)
	}
	return nil
}

// Get implements Mapper.
func (Kernel) Get(name string) (d Device, err error) {
	r, err := request{command: unix.DM_TABLE_STATUS, name: name, flags: unix.DM_STATUS_TABLE_FLAG}.send()
	if errors.Is(err, unix.ENXIO) {
		err = ErrNotFound
	}
	if err == nil {
		d, err = r.device()
	}
	if err != nil {
		return Device{}, fmt.Errorf("cannot read the mapped device %s: %w", name, err)
	}
	return d, nil
}

// Remove implements Mapper.
func (Kernel) Remove(name string) error {
	_, err := request{command: unix.DM_DEV_REMOVE, name: name, cookie: noScanCookie}.send()
	if err != nil && !errors.Is(err, unix.ENXIO) {
		return fmt.Errorf("cannot remove the mapped device %s: %w", name, err)
	}
	return nil
}

// List implements Mapper.
func (Kernel) List() ([]string, error) {
	r, err := request{command: unix.DM_LIST_DEVICES}.send()
	if err != nil {
		return nil, fmt.Errorf("cannot list the mapped devices: %w", err)
	}
	return parseNames(r.data)
}
