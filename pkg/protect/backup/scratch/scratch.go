// Package scratch destroys the temporary snapshots and datasets of backups and restores, also after a crash.
// Each such name ends with an ID, and is a leftover unless this process has that ID in use.
package scratch

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// ZFS is a part of zfs.Client.
type ZFS interface {
	History(ctx context.Context, dataset string) ([]zfs.Dataset, error)
	Destroy(ctx context.Context, name string) error
	DestroyEach(ctx context.Context, snapshots []string) (map[string]error, error)
}

// Space tracks the temporary names of one process.
type Space struct {
	ZFS   ZFS
	Pools *pool.Set
	// ReleaseDevice is that of pool.Host. The host may activate the logical volumes on a temporary zvol.
	ReleaseDevice func(ctx context.Context, dataset string) error
	Log           logrus.FieldLogger

	inUse sync.Map
	// swept maps a pool to the epoch in which it has no leftovers.
	swept sync.Map
	// failed maps a pool to the time of its last failed sweep.
	failed  sync.Map
	logOnce op.LogOnce
}

// Reserve returns a new ID. release destroys the given names, which may be missing, and leaves failures to Sweep.
func (s *Space) Reserve(ctx context.Context, p *pool.Pool) (id string, release func(names ...string)) {
	id = volume.NewUUID()
	s.inUse.Store(id, nil)
	return id, func(names ...string) {
		err := s.destroy(context.WithoutCancel(ctx), p, names)
		s.inUse.Delete(id)
		if err != nil {
			s.swept.Delete(p)
			s.Log.WithError(err).WithField("pool", p.Name).Debug("temporary datasets remain for the sweep")
		}
	}
}

// sweepPause is the wait after a failed sweep. Each sweep lists all snapshots of the pool, and the cause of a failure,
// such as another tool's hold on a snapshot, can last for days.
const sweepPause = time.Minute

// Sweep destroys the leftovers in a pool. It starts no process unless there can be any.
func (s *Space) Sweep(ctx context.Context, p *pool.Pool, now time.Time) {
	if at, ok := s.failed.Load(p); ok && now.Sub(at.(time.Time)).Abs() < sweepPause {
		return
	}
	epoch := p.ImportState().Epoch
	if previous, _ := s.swept.Swap(p, epoch); previous == epoch {
		return
	}
	history, err := op.Get(ctx, s.Pools.Read("list leftovers of backups", p.Name), func(ctx context.Context) ([]zfs.Dataset, error) {
		return s.ZFS.History(ctx, p.Parent)
	})
	var names []string
	for _, d := range history {
		id, isScratch := p.ScratchID(d.Name)
		if _, isInUse := s.inUse.Load(id); isScratch && !isInUse {
			names = append(names, d.Name)
		}
	}
	if err = errors.Join(err, s.destroy(ctx, p, names)); err != nil {
		s.failed.Store(p, now)
		s.swept.Delete(p)
	}
	if s.logOnce.IsNewError(p.Name, err) && ctx.Err() == nil {
		s.Log.WithError(err).WithField("pool", p.Name).Warn("cannot destroy leftovers of backups, will retry")
	}
}

// destroy takes the datasets first, because they can be clones of the snapshots.
func (s *Space) destroy(ctx context.Context, p *pool.Pool, names []string) (err error) {
	const what = "clean up after a backup"
	var snapshots []string
	for _, name := range names {
		if strings.Contains(name, "@") {
			snapshots = append(snapshots, name)
		} else {
			err = errors.Join(err, s.Pools.Read(what, p.Name).Do(ctx, func(ctx context.Context) error { return s.destroyDataset(ctx, name) }))
		}
	}
	if len(snapshots) == 0 {
		return err
	}
	// A missing snapshot is an error, because it may have moved into the trash with its volume.
	return errors.Join(err, s.Pools.ChangeHistory(what, p.Name).Do(ctx, func(ctx context.Context) error { return s.destroySnapshots(ctx, snapshots) }))
}

func (s *Space) destroySnapshots(ctx context.Context, names []string) error {
	failures, err := s.ZFS.DestroyEach(ctx, names)
	for name, failure := range failures {
		return pool.WrapError(failure, "destroy %s", name)
	}
	return err
}

func (s *Space) destroyDataset(ctx context.Context, name string) (err error) {
	wait, cancel := context.WithTimeout(ctx, pool.BusyTimeout)
	defer cancel()
	for range zfs.BusyBackoff.Attempts(wait) {
		switch err = s.ZFS.Destroy(ctx, name); {
		case errors.Is(err, zfs.ErrNotExist):
			return nil
		case errors.Is(err, zfs.ErrBusy):
			err = errors.Join(err, s.ReleaseDevice(ctx, name))
		case errors.Is(err, zfs.ErrDependents):
			if err := s.destroyForeignSnapshots(ctx, name); err != nil {
				return err
			}
		default:
			return err
		}
	}
	return err
}

// destroyForeignSnapshots removes what a recursive snapshot of the parent has left on a temporary dataset.
func (s *Space) destroyForeignSnapshots(ctx context.Context, dataset string) error {
	history, err := s.ZFS.History(ctx, dataset)
	var names []string
	for _, d := range history {
		if strings.HasPrefix(d.Name, dataset+"@") {
			names = append(names, d.Name)
		}
	}
	return errors.Join(err, s.destroySnapshots(ctx, names))
}
