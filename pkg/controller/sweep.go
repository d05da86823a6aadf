package controller

import (
	"context"
	"errors"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// hiddenSnapshot is an internal snapshot that is destroyed once it is no longer needed.
type hiddenSnapshot struct {
	// name is the full name.
	name string
	// volume is the id of the snapshot's volume, which may have been deleted.
	volume volume.ID
}

// uuid returns the part of the snapshot name after its prefix.
func (h hiddenSnapshot) uuid() string { return h.name[strings.LastIndexByte(h.name, '.')+1:] }

// isHiddenName reports whether name has the prefix of a hidden snapshot.
func isHiddenName(name string) bool {
	for _, mark := range []string{deletedPrefix, clonePrefix, copyPrefix} {
		if strings.HasPrefix(name, mark) {
			return true
		}
	}
	return false
}

// isSnapshotNeeded reports whether a linked clone or an unfinished copy still depends on the
// snapshot h. The copy can be in any pool.
func (s *Service) isSnapshotNeeded(p *pool, h hiddenSnapshot) bool {
	_, name, _ := zfs.CutSnapshot(h.name)
	if strings.HasPrefix(name, copyPrefix) {
		for _, other := range s.all() {
			if other.index.isNeededByCopy(name) {
				return true
			}
		}
	}
	return strings.HasPrefix(name, clonePrefix) && p.index.isClone(h.uuid())
}

// sweep destroys the datasets of deleted volumes once nothing depends on them. It also
// destroys internal snapshots that remain after an interrupted call. Failures are logged,
// and the next reconcile retries.
func (s *Service) sweep(ctx context.Context, p *pool, own []hiddenSnapshot) {
	listed := map[string]bool{}
	for _, h := range own {
		listed[h.uuid()] = true
		if s.isSnapshotNeeded(p, h) || p.index.isDeferred(h.uuid()) {
			continue
		}
		err := s.destroyHidden(ctx, p, h)
		if !errors.Is(err, fault.Busy) && s.logOnce.IsNewError(h.name, err) {
			s.log(h.volume).WithError(err).WithField("snapshot", h.name).Warn("cannot destroy hidden snapshot, will retry")
		}
	}
	p.index.pruneDeferred(listed)
	s.cleanTrash(ctx, p)
	if err := s.cleanTombstones(ctx, p); s.logOnce.IsNewError("tombstones "+p.Name, err) {
		s.cfg.Log.WithError(err).WithField("pool", p.Name).Warn("cannot list snapshots of tombstones")
	}
}

// destroyHidden marks an internal snapshot for deferred destruction. It locks the volume, so
// that no CreateVolume call can clone the snapshot at the same time.
func (s *Service) destroyHidden(ctx context.Context, p *pool, h hiddenSnapshot) error {
	return s.background("destroy hidden snapshot", p.Name, h.volume.String()).Do(ctx, func(ctx context.Context) error {
		if s.isSnapshotNeeded(p, h) {
			return nil
		}
		err := s.cfg.ZFS.DestroyDeferred(ctx, h.name)
		if errors.Is(err, zfs.ErrNotExist) || errors.Is(err, zfs.ErrNoParent) {
			return nil // the snapshot was already destroyed, or its volume was renamed
		}
		// Record the snapshot as handled, so that later sweeps skip it. Do not record the temporary
		// snapshot of a copy: a retry of the copy creates a new snapshot with the same name, and
		// sweeps must not skip that one.
		if err == nil && !strings.Contains(h.name, "@"+copyPrefix) {
			p.index.markDeferred(h.uuid())
		}
		return err
	})
}
