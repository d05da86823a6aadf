package backup

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
)

// A failed verification or prune waits long, because each attempt can download much data.
const upkeepPause = 6 * time.Hour

// upkeep verifies and prunes a repository once a week. It belongs to the owner of the target's upkeepLock.
type upkeep struct {
	*Service
	target *targetState
	// failed is the time of the last failure.
	failed time.Time
	// needsPrune is true from a verification until a prune has succeeded.
	needsPrune bool
	pruning    postponement
}

// attempt runs work unless the last one has failed recently, and records its result.
func (u *upkeep) attempt(work func() error) {
	t := u.target
	if t.restores.Load() > 0 || u.cfg.Now().Sub(u.failed).Abs() < upkeepPause {
		return
	}
	err := work()
	if isPostponed(err) && u.pruning.since.IsZero() {
		u.cfg.Log.WithError(err).WithField("target", t.Name).Info("postponing the prune")
	}
	if err = u.pruning.problem(err, u.cfg.Now()); err != nil {
		u.failed = u.cfg.Now()
	}
	t.set(&t.upkeepErr, err, u.cfg.Log)
}

// run does the work that is due. Only its repair and its prune delay backups.
func (u *upkeep) run(ctx context.Context) error {
	t := u.target
	c, err := t.Load(ctx)
	if err != nil {
		return err
	}
	if subset, isDue := t.DueSubset(c, u.cfg.Now()); isDue {
		if c, err = u.verify(ctx, t, subset, silently); err != nil {
			return err
		}
		u.needsPrune = !t.AppendOnly
		if c.Damage() != "" {
			t.isStale.Store(true)
		}
	}
	if !u.needsPrune {
		return nil
	}
	return t.holding(ctx, t.runLock, silently, func() error { return u.pruneLocked(ctx) })
}

func (u *upkeep) pruneLocked(ctx context.Context) error {
	t := u.target
	if len(t.queue.Volumes()) > 0 {
		return t.uploadingError("free the space of")
	}
	c, err := t.Load(ctx)
	if err != nil || c.Damage() != "" || t.restores.Load() > 0 {
		return err
	}
	err = u.prune(ctx, t, c)
	u.needsPrune = err != nil
	return err
}

func (t *targetState) uploadingError(verb string) error {
	return fmt.Errorf("cannot %s old backups in target %s: %w: back up large volumes less often, or give them their own target", verb, t.Name, target.ErrUnfinished)
}

// verify needs the target's upkeepLock.
func (s *Service) verify(ctx context.Context, t *targetState, subset string, progress Progress) (*catalog.Catalog, error) {
	return t.Verify(ctx, subset, s.cfg.Now(), func(repair func() error) error { return t.withoutUploads(ctx, progress, repair) })
}

// prune needs the target's runLock and upkeepLock. It returns target.ErrUnfinished if it has to wait.
func (s *Service) prune(ctx context.Context, t *targetState, c *catalog.Catalog) error {
	return t.Prune(ctx, c, s.cfg.Now(), func(u target.Upload) bool { return s.hasGivenUp(ctx, t, u) })
}

// hasGivenUp reports whether an unfinished upload will never continue: it came from a pool of this host, and its
// volume is gone or no longer uses the target. A volume in the trash still counts if a claim can get it back. Volumes
// are compared by UUID, because the trash and a rebind rename them.
func (s *Service) hasGivenUp(ctx context.Context, t *targetState, u target.Upload) bool {
	if s.cfg.Volumes == nil {
		return false
	}
	for _, p := range s.activePools() {
		if p.ImportState().GUID == u.PoolGUID && p.Parent == path.Dir(u.Dataset) {
			before := guarded(p) // the volume can enter or leave the trash during the listing
			volumes, err := op.Get(ctx, s.cfg.Volumes.Pools().Read("list", p.Name), p.ListVolumes)
			volumes = slices.Concat(before, volumes, guarded(p))
			return err == nil && !slices.ContainsFunc(volumes, func(v *record.Volume) bool { return v.UUID == u.UUID && v.Policy.Backup == t.Name })
		}
	}
	return false
}

// guarded returns the volumes in the trash that a claim can get back.
func guarded(p *pool.Pool) []*record.Volume {
	return slices.DeleteFunc(slices.Clone(p.Index.ListTombstones()), func(v *record.Volume) bool { return v.Trash == nil || !v.IsGuarded() })
}

// expire applies the pending retention. The caller must hold the target's runLock.
func (s *Service) expire(ctx context.Context, t *targetState) {
	if len(t.unexpired) == 0 || t.restores.Load() > 0 {
		return
	}
	err := t.uploadingError("remove") // restic's forget needs the exclusive lock
	if len(t.queue.Volumes()) == 0 || t.AppendOnly {
		err = t.Expire(ctx, slices.Collect(maps.Keys(t.unexpired)))
	}
	t.set(&t.expiryErr, t.expiry.problem(err, s.cfg.Now()), s.cfg.Log)
	if err == nil {
		clear(t.unexpired)
	}
}
