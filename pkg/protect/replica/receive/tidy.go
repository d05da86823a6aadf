package receive

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// This file has the steps that make room for the streams of a round.

func (c Copy) createContainers(ctx context.Context, l listing) (changed bool, err error) {
	for _, path := range []string{record.TombstoneDir, record.IncomingDir} {
		if l.Find(path) == nil {
			changed = true
			if err := c.ZFS.Create(ctx, record.ContainerSpec(c.child(path))); err != nil {
				return false, err
			}
		}
	}
	return changed, nil
}

// clearMountpoints removes the mount points that an administrator has set since Park.
func (c Copy) clearMountpoints(ctx context.Context, l listing) (changed bool, err error) {
	for _, e := range l.volumes {
		if _, isOwn := e.Own("mountpoint"); isOwn {
			c.noteCleanup(e, c.ZFS.Inherit(ctx, e.Name, "mountpoint"))
			changed = true
		}
	}
	return changed, ctx.Err()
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
			from, to, damage := r.ZFS.ResumePoint(ctx, e.ResumeToken())
			isResumable := damage == nil && canResume(r.wanted[uuid], e, from, to)
			if !isResumable || r.mustRestart(l, uuid, e) {
				r.noteCleanup(e, r.ZFS.AbortReceive(ctx, e.Name))
				changed = true
			}
		}
	}
	return changed, ctx.Err()
}

func canResume(v manifest.Volume, e *manifest.Entry, from, to string) bool {
	senderHasEnd := v.Index(to) >= 0
	senderHasBase := from == "" || from == v.Origin || v.Index(from) >= 0
	if !senderHasEnd || !senderHasBase {
		return false
	}
	isFirstStream := e.Newest() == ""
	return isFirstStream || canExtend(v, e)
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
		return true, r.rollBack(ctx, e, e.Snapshots[base+1:], e.Snapshots[base])
	})
}

// removeUnwanted removes the deleted volumes, and the datasets that cannot become a volume. A new volume may be the
// successor of a deleted one. Deleted volumes therefore stay until the new ones have arrived, if there is room.
func (r *Round) removeUnwanted(ctx context.Context, l listing) (bool, error) {
	var missingBytes int64
	isNameNeeded := map[string]bool{}
	for _, v := range r.Manifest.Volumes {
		isNameNeeded[v.Name] = true
		if l.volumes[v.UUID] == nil {
			missingBytes += max(v.Snapshots[len(v.Snapshots)-1].DataBytes, 1)
		}
	}
	canWait := missingBytes > 0 && missingBytes < r.availableBytes
	return r.remove(ctx, l, func(e *manifest.Entry) fate {
		uuid := strings.TrimPrefix(e.Path, partialPrefix)
		switch {
		case l.partials[uuid] == e:
			return r.fateOfPartial(l, uuid)
		case !r.isAbsent(e):
			return unchanged
		case canWait && !isNameNeeded[e.Path]:
			return unchanged
		case r.isDeleted(e):
			return destroyed
		case r.HasDiverged || isNameNeeded[e.Path]:
			return diverged
		}
		return unchanged
	})
}

func (r *Round) fateOfPartial(l listing, uuid string) fate {
	e := l.partials[uuid]
	v, isWanted := r.wanted[uuid]
	if isInterrupted := e.ResumeToken() != ""; isInterrupted {
		return unchanged
	}
	if r.isSkipped(uuid, "") {
		return unchanged
	}
	if canBeCompleted := canExtend(v, e) && !r.mustRestart(l, uuid, e); canBeCompleted {
		return unchanged
	}
	senderHasLostIt := !isWanted && !r.Manifest.HasDestroyed(uuid)
	isOnlyCopy, isNewestCopy := l.volumes[uuid] == nil, e.Has(volume.PropReplaces)
	if senderHasLostIt && (isOnlyCopy || isNewestCopy) {
		return diverged
	}
	return destroyed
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
				r.fail(v, r.rename(ctx, v, e))
				isTaken[e.Path], isTaken[v.Name], progress, changed = false, true, true, true
			}
		}
	}
	return changed, ctx.Err()
}

// rename sets the mark of the trash first, because a controller destroys an unmarked tombstone.
func (c Copy) rename(ctx context.Context, v manifest.Volume, e *manifest.Entry) error {
	if mark, isTrash := v.Properties[volume.PropDeleted]; isTrash {
		if err := c.ZFS.SetAll(ctx, e.Name, []zfs.Setting{{Name: volume.PropDeleted, Value: mark}}); err != nil {
			return err
		}
	}
	return c.ZFS.Rename(ctx, e.Name, c.child(v.Name))
}

// rewind lets streams extend the volumes that only seem to have changed. They have empty snapshots, or a
// mount has changed their access times.
func (r *Round) rewind(ctx context.Context, l listing) (bool, error) {
	return r.eachIntact(ctx, func(v manifest.Volume) (bool, error) {
		e := l.volumes[v.UUID]
		if e == nil || canExtend(v, e) {
			return false, nil
		}
		if willBeReplaced := l.partials[v.UUID] != nil || r.mustRestart(l, v.UUID, e); willBeReplaced {
			return false, nil
		}
		base := e.Index(commonBase(v, e.Snapshots))
		if base < 0 {
			return false, nil
		}
		hasNewerData := slices.ContainsFunc(e.Snapshots[base+1:], isWritten)
		hasDivergedWrites := r.HasDiverged && isWritten(e.Dataset)
		if hasNewerData || hasDivergedWrites {
			return false, nil
		}
		var obstacles []zfs.Dataset
		newest := e.Snapshots[base]
		for _, s := range e.Snapshots[base+1:] {
			switch {
			case canStay(v, e, manifest.GUID(e.Snapshots[base]), s):
				newest = s
			case r.HasDiverged && !record.IsAutomatic(s.Name): // a user may have taken it on this host
				return false, nil
			case isPinned(s) && !record.IsForeignSnapshot(s):
				return false, nil
			case isPinned(s):
				return false, fmt.Errorf("ZFS cannot receive an encrypted stream after %s, which has a hold or a clone: release that snapshot", s.Name)
			default:
				obstacles = append(obstacles, s)
			}
		}
		return true, r.rollBack(ctx, e, obstacles, newest)
	})
}

// rollBack destroys some snapshots of a dataset, and returns it to the newest of the others.
func (c Copy) rollBack(ctx context.Context, e *manifest.Entry, obstacles []zfs.Dataset, newest zfs.Dataset) error {
	for _, s := range obstacles {
		if record.IsForeignSnapshot(s) {
			c.Log.WithField("snapshot", s.Name).Warn("destroying a snapshot of another tool that blocks a stream; exclude the standby from that tool")
		}
	}
	if err := c.destroySnapshots(ctx, obstacles); err != nil || !hasChangedSince(e, manifest.GUID(newest)) {
		return err
	}
	return c.rollBackTo(ctx, e, newest.Name)
}
