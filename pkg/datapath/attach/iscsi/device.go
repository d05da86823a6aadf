package iscsi

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev"
)

// waitDevice waits for the session's disk to appear. It returns the disk's multipath map if
// a map exists, and otherwise the disk.
//
// The caller sets reused if the session existed before this attach. waitDevice rescans such
// a session, because the LUN can be missing and the cached size and serial can be outdated.
func (a *Attacher) waitDevice(ctx context.Context, t attach.Target, s session, reused bool) (attach.Device, error) {
	d, err := a.waitDisk(ctx, t, s, reused)
	if err != nil {
		return attach.Device{}, err
	}
	if reused {
		if err := a.rescan(ctx, d); err != nil {
			return attach.Device{}, err
		}
	}
	if serialOf(d) != t.Serial {
		// If the target was recreated, the kernel can still have the old serial in its cache. Rescan
		// before reporting a mismatch.
		if err := a.rescan(ctx, d); err != nil {
			return attach.Device{}, err
		}
		if err := checkSerial(d, t); err != nil {
			return attach.Device{}, err
		}
	}
	number, err := attribute(filepath.Join(a.sys, "block", d.name), "dev")
	if err != nil {
		return attach.Device{}, fault.New(fault.Unavailable, "the disk of target %s vanished: %w", t.IQN, err)
	}
	name, err := a.waitClaim(ctx, t, d, number)
	if err != nil {
		return attach.Device{}, err
	}
	return a.waitNode(ctx, t, name)
}

// waitDisk polls until the session has a disk at the LUN.
func (a *Attacher) waitDisk(ctx context.Context, t attach.Target, s session, reused bool) (disk, error) {
	var d disk
	scanned := !reused
	err := poll(ctx, a.deviceTimeout, func() (bool, error) {
		found, ok, err := s.disk(t.LUN)
		if err != nil || ok {
			d = found
			return ok, err
		}
		if !scanned && !s.hasLUN(t.LUN) {
			scanned = true
			return false, a.scan(ctx, s, t.LUN)
		}
		return false, nil
	})
	if errors.Is(err, errPollTimeout) {
		return disk{}, fault.New(fault.Unavailable, "no disk appeared for LUN %d of %s within %s: the target does not expose this LUN to this node",
			t.LUN, t.IQN, a.deviceTimeout)
	}
	return d, err
}

// wasRead reports whether the kernel has read from a disk, which proves that the disk can be
// opened. sysfs lists a new disk while opening it still fails with ENXIO. The kernel then
// enables the disk and reads its partition table (device_add_disk in block/genhd.c).
//
// wasRead does not open the disk itself, because that blocks while the target does not respond.
func (a *Attacher) wasRead(d disk) bool {
	stat, err := attribute(filepath.Join(a.sys, "block", d.name), "stat")
	reads, _, _ := strings.Cut(stat, " ") // see Documentation/block/stat.rst
	return err == nil && reads != "0"
}

// scan makes the kernel look for one LUN. It writes "CHANNEL TARGET LUN" to the scan file of
// the SCSI host. CHANNEL and TARGET are given as the wildcard "-", because an iSCSI session
// has only one of each.
func (a *Attacher) scan(ctx context.Context, s session, lun int) error {
	real, err := filepath.EvalSymlinks(filepath.Join(s.dir, "device"))
	if err != nil {
		return fault.New(fault.Unavailable, "cannot scan for the disk because session %d ended: %w", s.id, err)
	}
	host := filepath.Base(filepath.Dir(real)) // .../hostN/sessionN
	return a.writeSysfs(ctx, filepath.Join(a.sys, "class/scsi_host", host, "scan"), "- - "+strconv.Itoa(lun))
}

// rescan makes the kernel reread the disk's size and identity. This takes half as long as a
// session rescan with iscsiadm.
func (a *Attacher) rescan(ctx context.Context, d disk) error {
	return a.writeSysfs(ctx, filepath.Join(d.scsi, "rescan"), "1")
}

// writeSysfs writes to a sysfs file that triggers I/O. It uses a child process, because the
// write blocks while the target does not respond.
func (a *Attacher) writeSysfs(ctx context.Context, path, text string) error {
	err := a.kernel.Write(ctx, path, text)
	if err != nil && !isContextError(err) {
		return fault.New(fault.Unavailable, "%w", err)
	}
	return err
}

// serialOf returns the serial number that the kernel read when it last scanned the disk. The
// number follows the four-byte header of the SCSI VPD page 0x80 (SPC-4, section 7.8).
func serialOf(d disk) string {
	page, err := os.ReadFile(filepath.Join(d.scsi, "vpd_pg80"))
	if err != nil || len(page) < 4 {
		return ""
	}
	return strings.Trim(string(page[4:]), " \x00")
}

// checkSerial returns an error if the disk's serial differs from the serial of the published
// volume.
func checkSerial(d disk, t attach.Target) error {
	if got := serialOf(d); got != t.Serial {
		return fault.New(fault.Precondition,
			"disk %s at LUN %d of %s has serial %q, but the published volume has serial %q; refusing to use another volume's disk",
			d.name, t.LUN, t.IQN, got, t.Serial)
	}
	return nil
}

// waitNode waits until the device node exists in /dev and its device number matches the
// number in sysfs.
func (a *Attacher) waitNode(ctx context.Context, t attach.Target, name string) (attach.Device, error) {
	dev := attach.Device{Path: filepath.Join(a.dev, name)}
	err := poll(ctx, a.deviceTimeout, func() (bool, error) {
		number, err := attribute(filepath.Join(a.sys, "block", name), "dev")
		if err != nil {
			return false, fault.New(fault.Unavailable, "the disk of target %s vanished: %w", t.IQN, err)
		}
		major, minor, err := blockdev.ParseNumber(number)
		if err != nil {
			return false, err
		}
		var ok bool
		dev.Major, dev.Minor, ok = a.number(dev.Path)
		return ok && dev.Major == major && dev.Minor == minor, nil
	})
	if errors.Is(err, errPollTimeout) {
		return attach.Device{}, fault.New(fault.Unavailable, "device node %s for %s did not appear within %s", dev.Path, t.IQN, a.deviceTimeout)
	}
	return dev, err
}

// Find implements attach.Attacher. It reads kernel state and sends no I/O to the disk.
func (a *Attacher) Find(ctx context.Context, t attach.Target) (attach.Device, bool, error) {
	if err := checkName("target", t.IQN); err != nil {
		return attach.Device{}, false, err
	}
	d, ok, err := a.findDisk(t)
	if err != nil || !ok {
		return attach.Device{}, false, err
	}
	if t.Serial != "" {
		if err := checkSerial(d, t); err != nil {
			return attach.Device{}, false, err
		}
	}
	name := d.name
	if m, ok, err := a.multipathOf(d.name); err != nil {
		return attach.Device{}, false, err
	} else if ok {
		name = m.dm
	}
	dev, err := a.waitNode(ctx, t, name)
	return dev, err == nil, err
}

// findDisk returns the disk of the target's LUN. Of several paths, it returns only a disk in their map.
func (a *Attacher) findDisk(t attach.Target) (disk, bool, error) {
	paths, err := a.paths(t)
	for _, p := range paths {
		if p.inMap.dm != "" || p.device.name != "" && !a.hasMapSettings(t) {
			return p.device, true, nil
		}
	}
	return disk{}, false, err
}

// Rescan implements attach.Attacher. It rescans the disk of every session before it resizes
// the multipath map. multipathd refuses to resize a map whose disks differ in size.
func (a *Attacher) Rescan(ctx context.Context, t attach.Target) error {
	if err := checkName("target", t.IQN); err != nil {
		return err
	}
	if a.hasMapSettings(t) {
		unlock, err := a.targets.Lock(ctx, t.IQN)
		if err != nil {
			return err
		}
		defer unlock()
		return a.resizePaths(ctx, t)
	}
	sessions, err := a.sessions(t.IQN)
	if err != nil {
		return err
	}
	var paths []disk
	for _, s := range sessions {
		d, ok, err := s.disk(t.LUN)
		if err != nil {
			return err
		}
		if !ok {
			continue
		}
		if s.state != loggedIn {
			return fault.New(fault.Unavailable, "the session with %s is lost (%s), so the disk's size cannot be read", t.IQN, s.state)
		}
		paths = append(paths, d)
	}
	if len(paths) == 0 {
		return fault.New(fault.Precondition, "LUN %d of %s is not attached to this node", t.LUN, t.IQN)
	}
	for _, d := range paths {
		if err := a.rescan(ctx, d); err != nil {
			return err
		}
	}
	m, ok, err := a.multipathOf(paths[0].name)
	if err != nil || !ok {
		return err
	}
	return a.resizeMap(ctx, m, a.sectors(paths[0].name))
}
