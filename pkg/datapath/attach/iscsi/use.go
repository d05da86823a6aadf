package iscsi

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev"
	"github.com/tarn-csi/tarn/pkg/linux/procs"
)

func (a *Attacher) blockDevices() blockdev.Host {
	return blockdev.Host{Runner: a.run, Proc: a.proc, Sys: a.sys, Dev: a.dev, Processes: a.processes, Number: a.number}
}

// removeLogicalVolumes deactivates the LVM logical volumes on the sessions' disks. The node
// can activate such volumes automatically, for example when a virtual machine uses LVM on
// its disk. The function returns fault.Precondition if a logical volume is open.
func (a *Attacher) removeLogicalVolumes(ctx context.Context, t attach.Target, sessions []session) error {
	names, err := a.deviceStacks(sessions)
	if err == nil && len(names) == 0 {
		names, err = a.mapStackOf(t) // a map can outlive its sessions
	}
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := a.blockDevices().RemoveLogicalVolumes(ctx, name); isContextError(err) {
			return err
		} else if err != nil {
			return fault.New(fault.Precondition, "disk %s is still in use: %w", name, err)
		}
	}
	return nil
}

// deviceStacks returns the device names of the sessions' disks, including their partitions
// and multipath maps.
func (a *Attacher) deviceStacks(sessions []session) ([]string, error) {
	var names []string
	for _, s := range sessions {
		disks, err := s.disks()
		if err != nil {
			return nil, err
		}
		for _, d := range disks {
			more, err := a.deviceStack(d.name)
			if err != nil {
				return nil, err
			}
			names = append(names, more...)
		}
	}
	return names, nil
}

// checkUnmounted returns fault.Precondition if the kernel is using one of the sessions'
// disks, partitions or multipath maps. A device is in use if it is mounted, bind-mounted or
// used as swap, or if another device is built on it.
func (a *Attacher) checkUnmounted(ctx context.Context, sessions []session) error {
	names, err := a.deviceStacks(sessions)
	if err != nil {
		return err
	}
	return a.checkDevicesUnmounted(ctx, names)
}

func (a *Attacher) checkDevicesUnmounted(ctx context.Context, names []string) error {
	if len(names) == 0 {
		return nil
	}
	mounts, err := a.mounts(ctx)
	if err != nil {
		return err
	}
	for _, name := range names {
		if user := a.blockDevices().KernelUser(name, mounts); user != "" {
			return fault.New(fault.Precondition, "disk %s is still in use (%s): unmount it first", name, user)
		}
	}
	return nil
}

// checkMapUnmounted is like checkUnmounted for a multipath map, which can outlive its sessions.
func (a *Attacher) checkMapUnmounted(ctx context.Context, t attach.Target) error {
	names, err := a.mapStackOf(t)
	if err != nil {
		return err
	}
	return a.checkDevicesUnmounted(ctx, names)
}

// mapStackOf returns the target's multipath map with its partitions, or nothing.
func (a *Attacher) mapStackOf(t attach.Target) ([]string, error) {
	m, err := a.findMap(t)
	if err != nil || m.dm == "" {
		return nil, err
	}
	return a.mapStack(m)
}

func (a *Attacher) mapStack(m multipath) ([]string, error) {
	above, err := a.holders(m.dm)
	partitions := slices.DeleteFunc(above, func(holder string) bool { return !a.blockDevices().IsMultipath(holder) })
	return append([]string{m.dm}, partitions...), err
}

// deviceStack returns a disk with its partitions, its multipath map, and that map's
// partitions.
func (a *Attacher) deviceStack(name string) ([]string, error) {
	list := []string{name}
	parts, err := filepath.Glob(filepath.Join(a.sys, "block", name, "*", "partition"))
	if err != nil {
		return nil, err
	}
	for _, p := range parts {
		list = append(list, filepath.Base(filepath.Dir(p)))
	}
	m, ok, err := a.multipathOf(name)
	if err != nil || !ok {
		return list, err
	}
	above, err := a.mapStack(m)
	return append(list, above...), err
}

// checkUnused returns fault.Precondition if one of the sessions' disks might be in use. It
// calls checkUnmounted and then looks for loop devices, exclusive opens and processes that
// use the disks. This stricter check is needed when Tarn does not know how a disk has been
// used. A process that hangs postpones the removal of an orphan, for which no volume waits.
func (a *Attacher) checkUnused(ctx context.Context, sessions []session) error {
	if err := a.checkUnmounted(ctx, sessions); err != nil {
		return err
	}
	devices := procs.Devices{}
	for _, s := range sessions {
		disks, err := s.disks()
		if err != nil {
			return err
		}
		for _, d := range disks {
			stack, err := a.deviceStack(d.name)
			if err != nil {
				return err
			}
			for _, name := range stack {
				number, readErr := attribute(filepath.Join(a.sys, "class/block", name), "dev")
				major, minor, parseErr := blockdev.ParseNumber(number)
				if readErr == nil && parseErr == nil {
					devices[unix.Mkdev(major, minor)] = name
				}
			}
			if user, err := a.findHiddenUser(s, d, stack); err != nil || user != "" {
				return inUseError(d.name, user, err)
			}
		}
	}
	if len(devices) == 0 {
		return nil
	}
	name, user, err := a.blockDevices().ProcessUser(ctx, devices)
	if err != nil || user != "" {
		return inUseError(name, user, err)
	}
	return nil
}

// udevTimeout limits the wait in waitUdev. It can be short: if udev still has a disk open
// afterwards, the next sweep for orphaned sessions tries again.
const udevTimeout = 3 * time.Second

// waitUdev gives udev time to process the sessions' disks. udev opens each new disk, and
// checkUnused would count that as a use.
func (a *Attacher) waitUdev(ctx context.Context, sessions []session) error {
	names, err := a.deviceStacks(sessions)
	if err != nil {
		return err
	}
	err = poll(ctx, udevTimeout, func() (bool, error) {
		return !slices.ContainsFunc(names, func(name string) bool {
			number, err := attribute(filepath.Join(a.sys, "class/block", name), "dev")
			handled, _ := a.readUdevRecord(number)
			return err == nil && !handled
		}), nil
	})
	if errors.Is(err, errPollTimeout) {
		return nil
	}
	return err
}

func inUseError(name, user string, err error) error {
	if err != nil {
		return fault.New(fault.Unavailable, "cannot determine whether the disk is in use: %w", err)
	}
	return fault.New(fault.Precondition, "disk %s is still in use (%s)", name, user)
}

// findHiddenUser looks for a user of the disk that does not appear in the sysfs "holders"
// directory. Examples are a loop device and an iSCSI target that re-exports the disk. It
// returns a description of the user, or "" if it finds no user.
func (a *Attacher) findHiddenUser(s session, d disk, stack []string) (string, error) {
	if user, err := a.blockDevices().LoopUser(stack); err != nil || user != "" {
		return user, err
	}
	// Skip the remaining check unless the session and the disk are healthy. The check opens the
	// disk, which would block during SCSI error recovery.
	if state, err := attribute(d.scsi, "state"); s.state != loggedIn || err != nil || state != running {
		return "", nil //nolint:nilerr // a disk without a state is being removed
	}
	name := d.name
	if m, ok, err := a.multipathOf(d.name); err != nil {
		return "", err
	} else if ok {
		name = m.dm // A multipath map opens its disks exclusively, so check the map instead.
	}
	if a.isClaimed(filepath.Join(a.dev, name)) {
		return "claimed by the kernel or a program", nil
	}
	return "", nil
}
