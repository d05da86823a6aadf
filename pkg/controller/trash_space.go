package controller

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

const (
	// trashInterval is how often Run reads the free space of a pool whose trash is not empty.
	trashInterval = 5 * time.Second
	// maxHeadroom is the upper limit of the headroom, in bytes.
	maxHeadroom = 100 << 30
)

// space describes the space that the volumes below a parent dataset can use.
type space struct {
	// The field "available" counts the bytes that are free now, and is negative if the parent
	// exceeds its quota. The field "expected" adds the bytes that ZFS is still freeing.
	available, expected int64
	total               int64
}

// headroomShortfall returns the bytes to evict so that running workloads have room, given that
// the trash can free a number of bytes. The headroom is a tenth of the pool. If the trash cannot
// restore that much, a tenth of the headroom still protects the live volumes from a full pool.
// The result is zero if the headroom is free or out of reach.
func (room space) headroomShortfall(freeable int64) int64 {
	headroom := min(room.total/10, maxHeadroom)
	for _, goal := range []int64{headroom, headroom / 10} {
		if shortfall := goal - room.expected; shortfall <= freeable {
			return max(0, shortfall)
		}
	}
	return 0
}

// readSpace returns the free space of a pool. It reads the bytes that ZFS is still freeing
// before it reads the available bytes. In the opposite order, bytes that are freed in between
// would be missed, and a volume could be evicted needlessly.
func (s *Service) readSpace(ctx context.Context, p *pool.Pool) (space, error) {
	freeing, err := s.cfg.Host.Freeing(ctx, p.Parent)
	if err != nil {
		return space{}, pool.WrapParentError(err, "read the free space of pool %q", p.Name)
	}
	d, err := s.cfg.ZFS.Get(ctx, p.Parent)
	if err != nil {
		return space{}, pool.WrapParentError(err, "read the free space of pool %q", p.Name)
	}
	p.RecordUsage(d)
	available := d.Bytes("available")
	if d.Bytes("refquota") > 0 || d.Bytes("refreservation") > 0 {
		// These properties change the available space of the parent itself, but not that of the
		// volumes below it. Read the available space of a child instead.
		available, err = s.cfg.Host.Available(ctx, p.Dataset(record.TombstoneDir))
	}
	if quota := d.Bytes("quota"); quota > 0 {
		available = min(available, quota-d.Bytes("used"))
	}
	return space{available, available + freeing, d.Bytes("used") + available},
		pool.WrapParentError(err, "read the free space of pool %q", p.Name)
}

// measureTrash reads a pool's tombstones from ZFS, and caches the space that the trash can free.
// It also returns all volumes in the trash.
func (s *Service) measureTrash(ctx context.Context, p *pool.Pool) (trashGraph, []trashed, error) {
	if !hasTrash(p) {
		return trashGraph{}, nil, nil
	}
	tombstones := p.Index.ListTombstones()
	below := p.CommonAncestor(datasetNames(tombstones))
	if hasLiveOrigin(tombstones) {
		below = p.Parent
	}
	found, err := s.readDescendants(ctx, p, below)
	if err != nil {
		return trashGraph{}, nil, err
	}
	list := s.trashEntries(tombstones, found)
	g := newTrashGraph(tombstones, list, found, s.cfg.DeleteForeignSnapshots)
	s.trashes[p].setSizes(list, g.freeable())
	return g, list, nil
}

// hasLiveOrigin reports whether one of the tombstones is a linked clone of a live volume.
func hasLiveOrigin(tombstones []*record.Volume) bool {
	deleted := map[string]bool{}
	for _, r := range tombstones {
		deleted[r.UUID] = true
	}
	return slices.ContainsFunc(tombstones, func(r *record.Volume) bool { return r.Source.Origin != "" && !deleted[r.Source.Origin] })
}

// evict frees the given number of bytes, and reports whether it did. It destroys nothing if even
// an empty trash would not free them. If a volume cannot be destroyed, evict plans again without
// that volume. The caller must have read g while holding the lock of the trash.
func (s *Service) evict(ctx context.Context, p *pool.Pool, g trashGraph, bytes int64) (bool, error) {
	var failures error
	for bytes > 0 {
		steps := g.plan(bytes)
		if len(steps) == 0 {
			return false, failures
		}
		for _, step := range steps {
			name := step.record.Dataset.Name
			if err := s.destroyEvicted(ctx, p, step.tombstoneNode); err != nil {
				failures = errors.Join(failures, pool.WrapError(err, "evict %s", name))
				g.keep(name)
				break
			}
			bytes -= step.freedBytes
			g.remove(name)
		}
	}
	return true, failures
}

// destroyEvicted destroys a tombstone whose clones are gone.
func (s *Service) destroyEvicted(ctx context.Context, p *pool.Pool, n *tombstoneNode) error {
	for _, snapshot := range n.snapshots {
		if endsWithClones(snapshot) {
			continue
		}
		if err := s.cfg.ZFS.Destroy(ctx, snapshot.Name); err != nil && !errors.Is(err, zfs.ErrNotExist) {
			return err
		}
	}
	if err := s.destroy(ctx, n.record); err != nil && !errors.Is(err, zfs.ErrNotExist) {
		return err
	}
	p.Index.RemoveTombstone(n.record.IndexKey())
	if n.entry != nil {
		s.reportEviction(p, *n.entry)
	}
	return nil
}

// restoreHeadroom evicts deleted volumes if that gives the pool its headroom back. The caller must
// hold the lock of the trash.
func (s *Service) restoreHeadroom(ctx context.Context, p *pool.Pool) error {
	if s.trashes[p].pauses.Load() > 0 || !hasTrash(p) {
		return nil
	}
	room, err := s.readSpace(ctx, p)
	if err != nil {
		return err
	}
	// A pool can lack its headroom for months. Skip the costly listing unless it can matter.
	freeable, complete := s.trashes[p].size(inTrash(p.Index.ListTombstones()))
	if !complete {
		freeable = room.total
	}
	if room.headroomShortfall(freeable) == 0 {
		return nil
	}
	g, _, err := s.measureTrash(ctx, p)
	if err != nil {
		return err
	}
	_, err = s.evict(ctx, p, g, room.headroomShortfall(g.gain(g.trash)))
	return err
}

// cleanTrash removes the expired volumes from the trash, and then restores the headroom.
func (s *Service) cleanTrash(ctx context.Context, p *pool.Pool) {
	if !hasTrash(p) {
		return
	}
	s.logTrashError(p, s.pools.Background("clean trash", p.Name, trashKey(p)).Do(ctx, func(ctx context.Context) error {
		_, list, failures := s.measureTrash(ctx, p)
		if failures != nil {
			return failures
		}
		expired, postponed := s.trashes[p].expiry.check(list, currentInstant())
		for _, e := range postponed {
			s.pools.Log(e.record.ID).WithField("expired", e.Expires.Format(time.RFC3339)).
				Warn("keeping an overdue volume in the trash for another period, because the clock may be wrong")
		}
		for _, e := range expired {
			if err := s.discard(ctx, p, e); err != nil {
				failures = errors.Join(failures, err)
				continue
			}
			s.pools.Log(e.record.ID).Info("removed expired volume from the trash")
		}
		return errors.Join(failures, s.restoreHeadroom(ctx, p))
	}))
}

// watchSpace restores the headroom between reconciles. It runs until ctx ends.
func (s *Service) watchSpace(ctx context.Context, p *pool.Pool) {
	op.Every(ctx, trashInterval, func() bool {
		if p.Err() == nil && hasTrash(p) {
			s.logTrashError(p, s.lockTrash(p).Do(ctx, func(ctx context.Context) error { return s.restoreHeadroom(ctx, p) }))
		}
		return true
	})
}

func (s *Service) logTrashError(p *pool.Pool, err error) {
	if !errors.Is(err, fault.Busy) && !errors.Is(err, context.Canceled) && s.logOnce.IsNewError(trashKey(p), err) {
		s.cfg.Log.WithError(err).WithField("pool", p.Name).Warn("cannot free deleted volumes, will retry")
	}
}
