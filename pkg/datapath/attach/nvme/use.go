package nvme

import (
	"context"
	"errors"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/linux/procs"
)

// devices returns the topmost devices of an attachment. Nothing can mount a disk that its guard has claimed.
func (a *Attacher) devices(at attachment) (names []string) {
	if at.guard.Name != "" {
		names = append(names, at.guardDevice())
	}
	if !at.isGuarded && at.disk() != "" {
		names = append(names, a.withPartitions(at.disk())...)
	}
	return names
}

func (a *Attacher) withPartitions(disk string) []string {
	names := []string{disk}
	partitions, _ := filepath.Glob(filepath.Join(a.blockDir(disk), disk+"p*")) // the pattern is valid
	for _, p := range partitions {
		names = append(names, filepath.Base(p))
	}
	return names
}

// removeLogicalVolumes includes a guarded disk, because all mapped devices share one claim.
func (a *Attacher) removeLogicalVolumes(ctx context.Context, at attachment) error {
	devices := a.devices(at)
	if at.isGuarded {
		devices = append(devices, at.disk())
	}
	for _, name := range devices {
		if err := a.host.RemoveLogicalVolumes(ctx, name); err != nil {
			return fault.New(fault.Precondition, "disk %s is still in use: %w", name, err)
		}
	}
	return nil
}

// checkUnmounted also finds the bind mount of a raw block volume, which does not keep the guard open.
func (a *Attacher) checkUnmounted(ctx context.Context, at attachment) error {
	mounts, err := a.mounts(ctx)
	if err != nil {
		return err
	}
	for _, name := range a.devices(at) {
		if user := a.host.KernelUser(name, mounts); user != "" {
			return inUseError(name, user)
		}
	}
	return nil
}

// checkUnused is stricter than checkUnmounted, for a guard whose use is unknown.
func (a *Attacher) checkUnused(ctx context.Context, at attachment) error {
	if err := a.checkUnmounted(ctx, at); err != nil || at.guard.Name == "" {
		return err
	}
	if at.guard.OpenCount > 0 {
		return inUseError(at.guardDevice(), "open")
	}
	// The count covers open and mapped files, even those of a process that hangs. A bind mount opens nothing.
	name, user, err := a.host.MountUser(ctx, procs.Devices{unix.Mkdev(at.guard.Major, at.guard.Minor): at.guardDevice()})
	if user != "" {
		return errors.Join(inUseError(name, user), err)
	}
	return err
}

func inUseError(device, user string) error {
	return fault.New(fault.Precondition, "disk %s is still in use (%s): stop its pods or unmount it first", device, user)
}
