package nvmet

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/datapath/export/zvol"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev/mapper"
)

const (
	// maxChunkSectors is 1 MiB.
	maxChunkSectors = 2048
	readOnlySuffix  = "-ro"
	// privateUUID makes LVM skip a device, which a filter for /dev/zd would not (device_is_usable in
	// lib/activate/dev_manager.c). LVM reserves no neutral prefix.
	privateUUID = "CRYPT-SUBDEV-"
	// busyTimeout limits the wait for a program that scans all disks.
	busyTimeout = 10 * time.Second
)

var busyBackoff = retry.Backoff{First: time.Millisecond, Max: 200 * time.Millisecond}

// limitedTable maps a zvol unchanged, but replaces its optimal I/O size of 32 MiB with the chunk size.
// Linux 6.12 sends requests of the optimal size, and the target refuses more than 4 MiB (nvmet_tcp_map_data).
// The chunk size must divide the length (stripe_ctr), so a last partial chunk has its own target.
func limitedTable(d zvol.Device) mapper.Table {
	sectors := uint64(d.SizeBytes / mapper.SectorBytes)
	params := func(start, length uint64) string {
		return fmt.Sprintf("1 %d %d:%d %d", min(length&-length, maxChunkSectors), d.Major, d.Minor, start)
	}
	t := mapper.Table{Sectors: sectors, Target: "striped"}
	if tail := sectors % maxChunkSectors; tail > 0 && tail < sectors {
		t.TailSectors, t.TailParams = tail, params(sectors-tail, tail)
	}
	t.Params = params(0, sectors-t.TailSectors)
	return t
}

// zvolNumber returns the MAJOR:MINOR in a limitedTable, or "".
func zvolNumber(t mapper.Table) string {
	if params := strings.Fields(t.Params); t.Target == "striped" && len(params) == 4 {
		return params[2]
	}
	return ""
}

// readOnlyTable fails every write and discard. The target has no such setting, and cannot open a read-only device.
func readOnlyTable(d mapper.Device) mapper.Table {
	return mapper.Table{Sectors: d.Table.Sectors, Target: "flakey", Params: fmt.Sprintf("%d:%d 0 0 1 1 error_writes", d.Major, d.Minor)}
}

func (e *Exporter) deviceName(uuid string, readOnly bool) string {
	if readOnly {
		uuid += readOnlySuffix
	}
	return e.tag + "-" + uuid
}

func (e *Exporter) findDevice(name string) (d mapper.Device, exists bool, err error) {
	d, err = e.cfg.Mapper.Get(name)
	if errors.Is(err, mapper.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return d, false, nil
	}
	return d, err == nil, err
}

// ensureDevices maps the zvol, and stacks the device for readers on that if they need it.
func (c call) ensureDevices(v export.Volume, hasReader bool) (hasGrown bool, err error) {
	name := c.deviceName(v.UUID, false)
	d, _, err := c.findDevice(name)
	if err != nil {
		return false, err
	}
	before := d.Table
	isMapped := before != mapper.Table{}
	err = c.cfg.Zvols.With(c.ctx, v.Source, v.SizeBytes, func() (bool, error) { return isMapped, nil }, func(z zvol.Device) (err error) {
		table := limitedTable(z)
		switch {
		case isMapped && zvolNumber(before) != zvolNumber(table):
			return fault.New(fault.Precondition, "the mapped device %s serves another device than %s: check whether two volumes have the same UUID", name, v.Source)
		case !isMapped && c.cfg.IsClaimed(z.Path): // device-mapper would share the zvol with a logical volume
			return fault.New(fault.Precondition, "%s is in use on this host, for example by a mount or another target: release the device first", v.Source)
		}
		d, err = c.ensureTable(name, table)
		if errors.Is(err, unix.EROFS) {
			return fault.New(fault.Precondition, "%s has readonly=on, which the kernel's NVMe target cannot serve: set readonly=off and publish the volume read-only, or use iSCSI", v.Source)
		}
		if transient := zvol.RetryIfTransient(v.Source, err); transient != nil {
			return transient
		}
		return err
	})
	if err == nil && hasReader {
		_, err = c.ensureTable(c.deviceName(v.UUID, true), readOnlyTable(d))
	}
	return isMapped && before.Sectors != d.Table.Sectors, err
}

func (e *Exporter) ensureTable(name string, t mapper.Table) (mapper.Device, error) {
	d, exists, err := e.findDevice(name)
	d.Table.Params = strings.TrimSpace(d.Table.Params)
	switch {
	case err != nil || d.Table == t && !d.IsSuspended:
		return d, err
	case !exists:
		return e.cfg.Mapper.Create(name, privateUUID+name, t)
	}
	if err := e.cfg.Mapper.Reload(name, t); err != nil {
		return d, err
	}
	return e.cfg.Mapper.Get(name)
}

// linkDevice returns a path to a mapped device that ends with its name, and that a reboot removes.
// With /dev/dm-N, a configuration that nvmetcli has saved would export another device after a reboot.
func (e *Exporter) linkDevice(name string) (string, error) {
	d, err := e.cfg.Mapper.Get(name)
	if err == nil {
		err = errors.Join(os.MkdirAll(e.cfg.RunDir, 0o755), e.unlinkDevice(name))
	}
	if err != nil {
		return "", err
	}
	link := filepath.Join(e.cfg.RunDir, name)
	return link, os.Symlink(d.Path(), link)
}

func (e *Exporter) unlinkDevice(name string) error {
	if err := os.Remove(filepath.Join(e.cfg.RunDir, name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (c call) removeDevice(name string) error {
	d, exists, err := c.findDevice(name)
	if !exists {
		return err
	}
	if err := c.unlinkDevice(name); err != nil {
		return err
	}
	wait, cancel := context.WithTimeout(c.ctx, busyTimeout)
	defer cancel()
	for range busyBackoff.Attempts(wait) {
		if err := c.cfg.Mapper.Remove(name); !errors.Is(err, unix.EBUSY) {
			return err
		}
	}
	return fault.New(fault.Unavailable, "the mapped device %s is open on this host: see `fuser -v %s`, then retry", name, d.Path())
}
