package receive

import (
	"context"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// This file has the steps that make room for the streams of a round.

func (c Copy) createContainers(ctx context.Context, l listing) (bool, error) {
	for _, path := range []string{record.TombstoneDir, record.IncomingDir} {
		if !slices.ContainsFunc(l.Tree, func(e *manifest.Entry) bool { return e.Path == path }) {
			if err := c.ZFS.Create(ctx, record.ContainerSpec(c.child(path))); err != nil {
				return false, err
			}
		}
	}
	return false, nil // no step uses their entries
}

func (r *Round) isSkipped(uuid, path string) bool {
	return slices.ContainsFunc(r.Manifest.Skipped, func(p manifest.Problem) bool { return p.UUID == uuid || p.Name == path })
}

// abortStale discards the interrupted streams that the sender cannot resume.
func (r *Round) abortStale(ctx context.Context, l listing) (changed bool, err error) {
	for _, entries := range []map[string]*manifest.Entry{l.volumes, l.partials} {
		for uuid, e := range entries {
			if e.ResumeToken() == "" {
				continue
			}
			from, to, err := r.ZFS.ResumePoint(ctx, e.ResumeToken())
			if err == nil && !canResume(r.wanted[uuid], e, from, to) {
				changed, err = true, r.ZFS.AbortReceive(ctx, e.Name)
			}
			if err != nil {
				return false, err
			}
		}
	}
	return changed, nil
}

func canResume(v manifest.Volume, e *manifest.Entry, from, to string) bool {
	return v.Index(to) >= 0 && (from == "" || from == v.Origin || v.Index(from) >= 0) && (e.Newest() == "" || canExtend(v, e))
}

// shortenPartials rolls a partial dataset back if its newest snapshots were deleted. It would otherwise have to
// be sent again.
func (r *Round) shortenPartials(ctx context.Context, l listing) (bool, error) {
	return r.eachIntact(ctx, func(v manifest.Volume) (bool, error) {
		e := l.partials[v.UUID]
		if e == nil || canExtend(v, e) {
			return false, nil
		}
		base := e.Index(commonBase(v, historyOf(e, v.UUID)))
		if base < 0 || slices.ContainsFunc(e.Snapshots[base+1:], isPinned) {
			return false, nil
		}
		return true, r.rollBack(ctx, e, base)
	})
}

// removeUnwanted removes the deleted volumes, and the datasets that cannot become a volume. A new volume may be the
// successor of a deleted one. Deleted volumes therefore stay until the new ones have arrived, if there is room.
func (r *Round) removeUnwanted(ctx context.Context, l listing) (bool, error) {
	var missingBytes int64
	isNameNeeded := map[string]bool{}
	for _, v := range r.Manifest.Volumes {
		if isNameNeeded[v.Name] = true; l.volumes[v.UUID] == nil {
			missingBytes += max(v.Snapshots[len(v.Snapshots)-1].DataBytes, 1)
		}
	}
	canWait := missingBytes > 0 && missingBytes < r.availableBytes
	return r.remove(ctx, l, func(e *manifest.Entry) bool {
		if uuid := strings.TrimPrefix(e.Path, partialPrefix); l.partials[uuid] == e {
			return e.ResumeToken() == "" && !canExtend(r.wanted[uuid], e) && !r.isSkipped(uuid, "")
		}
		_, isWanted := r.wanted[e.UUID()]
		return e.IsVolume() && !isWanted && !r.isSkipped(e.UUID(), e.Path) && (!canWait || isNameNeeded[e.Path])
	})
}

// renameVolumes follows moves into and out of the trash. A rename can free the name for another one.
func (r *Round) renameVolumes(ctx context.Context, l listing) (changed bool, err error) {
	isTaken := map[string]bool{}
	for _, e := range l.Tree {
		isTaken[e.Path] = true
	}
	for progress := true; progress; {
		progress = false
		for _, v := range r.Manifest.Volumes {
			if e := l.volumes[v.UUID]; e != nil && !isTaken[v.Name] {
				r.fail(v, r.ZFS.Rename(ctx, e.Name, r.child(v.Name)))
				isTaken[e.Path], isTaken[v.Name], progress, changed = false, true, true, true
			}
		}
	}
	return changed, ctx.Err()
}

// rewind lets streams extend the volumes that only seem to have changed. Snapshot tools add empty
// snapshots, and a mount changes access times.
func (r *Round) rewind(ctx context.Context, l listing) (bool, error) {
	return r.eachIntact(ctx, func(v manifest.Volume) (bool, error) {
		e := l.volumes[v.UUID]
		if e == nil || canExtend(v, e) || l.partials[v.UUID] != nil {
			return false, nil
		}
		base := e.Index(commonBase(v, e.Snapshots))
		newer := e.Snapshots[base+1:]
		mustStay := func(s zfs.Dataset) bool {
			return isWritten(s) || isPinned(s) || r.HasDiverged && !record.IsRoundSnapshot(s.Name)
		}
		if base < 0 || slices.ContainsFunc(newer, mustStay) || r.HasDiverged && isWritten(e.Dataset) {
			return false, nil
		}
		return true, r.rollBack(ctx, e, base)
	})
}

// rollBack returns a dataset to the snapshot at a position.
func (c Copy) rollBack(ctx context.Context, e *manifest.Entry, position int) error {
	base := e.Snapshots[position]
	if err := c.destroySnapshots(ctx, e.Snapshots[position+1:]); err != nil || !hasChangedSince(e, manifest.GUID(base)) {
		return err
	}
	return c.ZFS.Rollback(ctx, base.Name)
}
