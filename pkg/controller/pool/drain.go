package pool

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func drainedError(pool string) error {
	return fault.New(fault.Unavailable, "pool %q is drained for a move: finish the move, or run `tarn pool drain --undo %s`", pool, pool)
}

// drainMark returns the path of the file that marks a pool as drained. The mark survives a
// restart of the daemon. The file contains the pool's current import ID, so the mark no longer
// applies after `zpool export`.
func (p *Pool) drainMark() string {
	return filepath.Join(p.cfg.LockDir, "drained-"+strings.ReplaceAll(p.Parent, "/", "%"))
}

func (p *Pool) hasDrainMark(importID string) (bool, error) {
	mark, err := os.ReadFile(p.drainMark())
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return importID != "" && string(mark) == importID, err
}

// StopCalls refuses new calls of a pool until AdmitCalls is called. It waits for the running calls,
// and for the full copies that read the pool. It interrupts all jobs.
func (p *Pool) StopCalls(ctx context.Context) error {
	p.set.ops.Refuse(groupOf(p.Name), drainedError(p.Name))
	if err := p.InterruptJobs(ctx, volume.ID{}, "a drain of the pool"); err != nil {
		return err
	}
	if err := p.set.ops.DrainGroup(ctx, groupOf(p.Name)); err != nil {
		return err
	}
	for range zfs.BusyBackoff.Attempts(ctx) {
		if p.outgoingCopies.Load() == 0 {
			return nil
		}
	}
	return fmt.Errorf("a full copy from pool %q to another pool is still running", p.Name)
}

// BeginOutgoingCopy makes StopCalls wait for a full copy from p to another pool, until the caller
// calls end.
func (p *Pool) BeginOutgoingCopy() (end func()) {
	p.outgoingCopies.Add(1)
	return func() { p.outgoingCopies.Add(-1) }
}

// MarkDrained records that a pool is drained until its next import, or until AdmitCalls is called.
func (p *Pool) MarkDrained() error {
	if err := atomicfile.Replace(p.drainMark(), []byte(p.ImportState().ImportID), 0o600); err != nil {
		return fmt.Errorf("cannot mark pool %q as drained: %w", p.Name, err)
	}
	p.changeImportState(func(st *ImportState) { st.Drained, st.Epoch = true, st.Epoch+1 })
	return nil
}

// MarkUnserved records that a pool's exports are being removed, and drops its cached state.
func (p *Pool) MarkUnserved() {
	p.changeImportState(func(st *ImportState) { st.Unserved, st.Restored, st.Attempts = true, nil, 0 })
	p.forgetPool()
}

// AdmitCalls removes the drain marks of the pools and admits calls again.
func (s *Set) AdmitCalls(pools []*Pool) error {
	for _, p := range pools {
		if p.ImportState().Drained {
			if err := atomicfile.Remove(p.drainMark()); err != nil {
				return fmt.Errorf("cannot undo the drain of pool %q: %w", p.Name, err)
			}
		}
		p.changeImportState(func(st *ImportState) {
			st.Drained, st.Epoch = false, st.Epoch+1
			s.ops.Refuse(groupOf(p.Name), st.AwayError(p.Name))
		})
	}
	return nil
}
