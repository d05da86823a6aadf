// Package nvme attaches NVMe/TCP volumes to a node, through /dev/nvme-fabrics and sysfs. It does not
// mount or format disks, and reads all state from the kernel.
//
// The kernel joins the controllers of a subsystem into one disk. An attachment has three parts:
//
//   - A path is a controller that the kernel reconnects.
//   - The spare is a controller that it does not reconnect. Since Linux 6.10, one refused reconnect deletes
//     a controller (nvmf_should_reconnect). The spare then keeps the disk and its waiting I/O.
//   - The guard is a mapped device on top of the disk. It is the device that callers get.
package nvme

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/lock"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev/mapper"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
)

// Config holds the settings of an Attacher.
type Config struct {
	Names Names
	// Outage is how long I/O waits while no path works. MoveOutage applies instead to a volume that
	// follows its pool, if it is longer.
	Outage, MoveOutage time.Duration
}

// Attacher implements attach.DiskAttacher. It is safe for concurrent use, even for one volume.
type Attacher struct {
	cfg    Config
	host   blockdev.Host
	driver driver
	mapper mapper.Mapper
	dial   func(context.Context, netip.AddrPort) (probe, error)
	mounts func(context.Context) ([]mount.Info, error)
	// deviceTimeout limits the wait for a disk, its new size or its flush. busyTimeout limits the wait
	// for another program, such as udev, to close a device.
	deviceTimeout, busyTimeout time.Duration

	// locks has a lock for the controllers of each NQN, and one for the controller IDs of each portal.
	locks lock.Keyed
	// directories maps an NQN to its last known directory in sysfs.
	directories sync.Map
	// pools maps the name of a followed pool to its []netip.AddrPort.
	pools sync.Map
}

var (
	_ attach.DiskAttacher = (*Attacher)(nil)
	_ attach.PathKeeper   = (*Attacher)(nil)
	_ attach.Severer      = (*Attacher)(nil)
)

// New returns an Attacher that starts modprobe with r.
func New(r *run.Runner, cfg Config) *Attacher {
	return &Attacher{
		cfg: cfg, host: blockdev.New(r), driver: kernelDriver{}, mapper: mapper.Kernel{}, dial: dial, mounts: mount.New(r).Mounts,
		deviceTimeout: 30 * time.Second, busyTimeout: 10 * time.Second,
	}
}
