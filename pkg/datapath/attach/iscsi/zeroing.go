package iscsi

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// zeroByWrites makes the kernel zero the ranges of a new disk or map with ordinary writes.
//
// The target splits a WRITE SAME into writes of 2 KiB (iblock_execute_write_same in
// drivers/target/target_core_iblock.c), and sync=always commits each of them. The target can miss
// its pings meanwhile, so mkfs or ext4's lazy initialization would end a working session.
func (a *Attacher) zeroByWrites(ctx context.Context, name string) error {
	// A device on top, such as a logical volume, has copied the limit and would keep sending the command.
	if holders, err := a.holders(name); err != nil || len(holders) > 0 || !a.usesWriteSame(name) {
		return err
	}
	paths, err := a.listDir(filepath.Join(a.sys, "block", name, "slaves"))
	if err != nil {
		return err
	}
	if len(paths) == 0 {
		return a.disableWriteSame(name)
	}
	for _, path := range paths {
		if err := a.disableWriteSame(path); err != nil || a.usesWriteSame(path) {
			return err
		}
	}
	return a.reloadLimits(ctx, name)
}

// reloadLimits gives a map the limits of its paths. multipathd refuses until udev has processed a new map.
func (a *Attacher) reloadLimits(ctx context.Context, dm string) error {
	var refusal error
	err := poll(ctx, a.deviceTimeout, func() (bool, error) {
		_, refusal = a.askMultipathd(ctx, "reload", "map", dm)
		return refusal == nil, nil
	})
	if errors.Is(err, errPollTimeout) {
		return fault.New(fault.Unavailable, "cannot reload multipath map %s: %w", dm, refusal)
	}
	return err
}

func (a *Attacher) usesWriteSame(name string) bool {
	limit, err := attribute(filepath.Join(a.sys, "block", name), "queue/write_zeroes_max_bytes")
	return err == nil && limit != "0"
}

// disableWriteSame lasts through rescans (max_write_same_blocks_store in drivers/scsi/sd.c).
// It leaves the disk unchanged if sysfs is read-only.
func (a *Attacher) disableWriteSame(diskName string) error {
	dir := filepath.Join(a.sys, "block", diskName, "device/scsi_disk")
	addresses, err := a.listDir(dir)
	if err != nil || len(addresses) == 0 {
		return err
	}
	err = os.WriteFile(filepath.Join(dir, addresses[0], "max_write_same_blocks"), []byte("0"), 0)
	if err == nil || errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.EROFS) {
		return nil
	}
	return fault.New(fault.Unavailable, "cannot disable WRITE SAME for disk %s: %w", diskName, err)
}
