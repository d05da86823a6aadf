package rollback

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Request holds what the user has confirmed. It contains only the identities from a plan, so that it
// stays small for thousands of snapshots.
type Request struct {
	// Target has the snapshot's full name.
	Target
	UUID string `json:"uuid"`
	GUID string `json:"guid"`
	// Newer has the key of each snapshot and bookmark that may be destroyed.
	Newer        []string `json:"newer"`
	DestroyNewer bool     `json:"destroyNewer"`
	// WrittenBytes is nil if the user accepts the loss of any amount of changes.
	WrittenBytes *int64 `json:"writtenBytes,omitempty"`
}

// Request returns the request that applies exactly this plan.
func (p Plan) Request(destroyNewer bool) Request {
	r := Request{Target: Target{p.Volume, p.Snapshot.Dataset}, UUID: p.UUID, GUID: p.Snapshot.GUID, DestroyNewer: destroyNewer, WrittenBytes: &p.WrittenBytes}
	for _, n := range p.Newer {
		r.Newer = append(r.Newer, n.key())
	}
	return r
}

// key identifies a snapshot even if it is renamed. All bookmarks of a snapshot have its GUID, so
// they also need their names.
func (n Newer) key() string {
	if n.Kind == report.KindBookmark {
		return n.GUID + "#" + n.Name
	}
	return n.GUID
}

// difference returns the first way in which p would destroy more than r allows, or "".
func (r Request) difference(p Plan) string {
	confirmed := map[string]bool{}
	for _, key := range r.Newer {
		confirmed[key] = true
	}
	switch {
	case p.UUID != r.UUID:
		return "another volume has taken its name"
	case p.Snapshot.GUID != r.GUID:
		return "another snapshot has taken the name " + p.Snapshot.Name
	}
	for _, n := range p.Newer {
		if !confirmed[n.key()] && n.Kind != report.KindBackup {
			return n.Dataset + " is new"
		}
	}
	if r.WrittenBytes != nil && *r.WrittenBytes != p.WrittenBytes {
		return "its data has changed"
	}
	return ""
}

// Apply rolls a volume back, and returns the plan that it has applied. It returns fault.Aborted and
// destroys nothing if the volume no longer matches the request. After an interruption, the volume
// has either its old or its new data, and a new plan completes the rollback.
func (rv *Reverter) Apply(ctx context.Context, req Request) (Plan, error) {
	id, err := rv.pools.ParseVolumeID(req.VolumeID)
	if err != nil {
		return Plan{}, err
	}
	return op.Get(ctx, rv.pools.Change(op.Spec{What: "roll back", Shared: []string{pool.ScheduleKey(id.Pool)}}, id), func(ctx context.Context) (Plan, error) {
		s, err := rv.verify(ctx, id, req)
		if err != nil {
			return Plan{}, err
		}
		if err := s.pool.InterruptJobs(ctx, id, "a rollback"); err != nil {
			return Plan{}, err
		}
		done, err := rv.keys.Use(ctx, s.volume)
		if err != nil {
			return Plan{}, err
		}
		defer done()
		wasMounted, err := rv.release(ctx, s.pool, s.volume)
		if err != nil {
			return Plan{}, err
		}
		plan, err := rv.revert(ctx, id, req)
		if wasMounted {
			if _, err := s.pool.EnsureMounted(ctx, s.volume); err != nil {
				plan.Warnings = append(plan.Warnings, fmt.Sprintf("the volume stays unmounted until its next publish: %v", err))
			}
		}
		return plan, err
	})
}

// verify reads the volume, and checks that the request is possible and covers every loss.
func (rv *Reverter) verify(ctx context.Context, id volume.ID, req Request) (state, error) {
	s, err := rv.inspect(ctx, id, req.Snapshot)
	if err != nil {
		return s, err
	}
	if difference := req.difference(s.plan); difference != "" {
		return s, fault.New(fault.Aborted, "volume %s was not rolled back, because it no longer matches what was confirmed (%s): repeat the command", id, difference)
	}
	return s, s.plan.Check(req.DestroyNewer)
}

// release makes sure that nothing on the storage host uses the volume, which ZFS does not check.
func (rv *Reverter) release(ctx context.Context, p *pool.Pool, r *record.Volume) (wasMounted bool, err error) {
	// A grant outlasts a publication that was removed by hand. It would keep the disk from regrowing.
	if rv.cfg.Local.HasGrant(r) {
		if err := rv.cfg.Local.Release(ctx, p, r, false); err != nil {
			return false, err
		}
	}
	if r.DatasetKind() == volume.Disk {
		return false, rv.releaseDevice(ctx, r)
	}
	if _, wasMounted, err = rv.cfg.Host.MountedAt(ctx, r.Dataset.Name); err != nil {
		return false, err
	}
	return wasMounted, rv.pools.Unmount(ctx, r)
}

// releaseDevice waits until a zvol has no users. udev opens it briefly after the last writer.
func (rv *Reverter) releaseDevice(ctx context.Context, r *record.Volume) error {
	wait, cancel := context.WithTimeout(ctx, pool.BusyTimeout)
	defer cancel()
	err := wait.Err()
	for range zfs.BusyBackoff.Attempts(wait) {
		if err = rv.cfg.Host.ReleaseDevice(ctx, r.Dataset.Name); err != nil {
			break
		}
		var users []string
		users, err = rv.cfg.Host.Users(ctx, r.Dataset.Name)
		if len(users) > 0 {
			err = errors.New("stop " + strings.Join(users, " and "))
		} else if err == nil || errors.Is(err, fs.ErrNotExist) {
			return nil
		}
	}
	return fault.New(fault.Precondition, "volume %s is still in use on the storage host: %w", r.ID, err)
}

// revert destroys the data of an idle volume. It verifies the request once more, because other tools
// ignore the volume's lock, and unlocking and releasing the volume can take many seconds.
func (rv *Reverter) revert(ctx context.Context, id volume.ID, req Request) (Plan, error) {
	req.WrittenBytes = nil // the unmount may have written metadata, and no node has had access since the first check
	s, err := rv.verify(ctx, id, req)
	if err != nil {
		return Plan{}, err
	}
	if err := rv.destroyBackupClones(ctx, s); err != nil {
		return Plan{}, err
	}
	r := s.volume
	if s.shrinks() {
		r.Rollback = r.NewRollbackMark()
		mark, err := r.Rollback.Setting()
		if err == nil {
			err = rv.cfg.ZFS.Set(ctx, r.Dataset.Name, mark)
		}
		if err != nil {
			return Plan{}, pool.WrapError(err, "record the size of volume %s", id)
		}
	}
	err = rv.discard(ctx, s)
	// A failed command may still have changed the size, and the deadline may have passed.
	ctx, cancel := op.Uninterrupted(ctx, pool.StepTimeout)
	defer cancel()
	switch unfinished := rv.pools.Regrow(ctx, r); {
	case err != nil:
		return Plan{}, errors.Join(err, unfinished)
	case unfinished != nil:
		s.plan.Warnings = append(s.plan.Warnings, fmt.Sprintf("the daemon will finish the rollback: %v", unfinished))
	}
	return s.plan, nil
}

// destroyBackupClones destroys the temporary clones that a killed daemon's backups have left on the newer snapshots.
// The sweep of package scratch does that too, but may not have run since the restart.
func (rv *Reverter) destroyBackupClones(ctx context.Context, s state) error {
	for _, n := range s.plan.Newer {
		for _, clone := range n.Clones {
			if _, isScratch := s.pool.ScratchID(clone); !isScratch {
				continue
			}
			err := pool.RetryBusy(ctx, s.volume.ID, func() error { return rv.cfg.ZFS.Destroy(ctx, clone) })
			if err != nil && !errors.Is(err, zfs.ErrNotExist) {
				return pool.WrapError(err, "destroy a backup's temporary clone of volume %s, whose data is unchanged", s.volume.ID)
			}
		}
	}
	return nil
}

// discard destroys the newer snapshots and bookmarks by name, and then the changes. It avoids
// `zfs rollback -r`, which would also destroy a snapshot that is not in the plan.
func (rv *Reverter) discard(ctx context.Context, s state) error {
	dataset, log := s.volume.Dataset.Name, rv.pools.Log(s.volume.ID).WithField("snapshot", s.target.Name)
	var snapshots, bookmarks []string
	for _, n := range s.plan.Newer {
		if strings.Contains(n.Dataset, "#") {
			bookmarks = append(bookmarks, n.Name)
		} else {
			snapshots = append(snapshots, n.Name)
		}
	}
	log.WithFields(logrus.Fields{"writtenBytes": s.plan.WrittenBytes, "newerSnapshots": snapshots, "newerBookmarks": bookmarks}).Info("rolling volume back")
	// A round or another tool may just have destroyed its snapshots.
	if err := rv.cfg.ZFS.DestroySnapshots(ctx, dataset, snapshots); err != nil && !errors.Is(err, zfs.ErrNotExist) {
		return pool.WrapError(err, "destroy the newer snapshots of volume %s, whose data is unchanged", s.volume.ID)
	}
	for _, name := range bookmarks {
		if err := rv.cfg.ZFS.DestroyBookmark(ctx, dataset, name); err != nil {
			return pool.WrapError(err, "destroy the newer bookmarks of volume %s, whose data is unchanged", s.volume.ID)
		}
	}
	switch err := rv.cfg.ZFS.Rollback(ctx, s.target.Name); {
	case errors.Is(err, zfs.ErrNotNewest):
		return fault.New(fault.Aborted, "volume %s was not rolled back, because another tool has just taken a snapshot or bookmark: repeat the command", s.volume.ID)
	case err != nil:
		return fmt.Errorf("%w: repeat the command before you use the volume", pool.WrapError(err, "roll back volume %s", s.volume.ID))
	}
	log.Info("rolled volume back")
	return nil
}
