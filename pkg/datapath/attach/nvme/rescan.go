package nvme

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev/mapper"
)

// Rescan implements attach.Attacher. It does not take the subsystem's lock, because a reload of the
// guard waits for I/O, which can wait for RestorePaths.
func (a *Attacher) Rescan(ctx context.Context, t attach.Target) error {
	return abandonable(ctx, func() error {
		at, err := a.working(t)
		if err != nil {
			return err
		}
		if err := a.rescanDisk(ctx, at.where(controller.works)); err != nil {
			return fault.New(fault.Unavailable, "cannot read the size of %s: %w", t.NQN, err)
		}
		table, err := a.tableFor(at.disk(), at.guard.Table.IsReadOnly)
		if err := errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		if table != at.guard.Table || at.guard.IsSuspended {
			err = a.mapper.Reload(at.guard.Name, table)
		}
		return errors.Join(err, a.dropReadOnlyFlushes(at))
	})
}

// rescanDisk first requests the size itself, because the kernel does not report the end of a scan.
// It uses all controllers, because one counts as live for several seconds after the loss of its link.
func (a *Attacher) rescanDisk(ctx context.Context, working controllers) error {
	dir := a.blockDir(working.disk())
	blockBytes, err := number(dir, "queue/logical_block_size")
	if err != nil {
		return err
	}
	blocks, err := firstResult(working, a.driver.blocks)
	if err != nil {
		return err
	}
	checkSize := func() error {
		if sectors, err := number(dir, "size"); err != nil || sectors*mapper.SectorBytes >= blocks*blockBytes {
			return err
		}
		return errors.New("the kernel still reports the old size")
	}
	if checkSize() == nil {
		return nil
	}
	if err := inParallel(working, func(c controller) error { return a.driver.set(c, "rescan_controller", "1") }); err != nil {
		return err
	}
	return await(ctx, a.deviceTimeout, checkSize)
}
