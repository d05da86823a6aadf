package receive

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// completePartials gives each fully received dataset the properties of its volume, and marks it as complete.
// The reservation follows once the old dataset has released its own.
func (r *Round) completePartials(ctx context.Context, l listing) (bool, error) {
	return r.eachIntact(ctx, func(v manifest.Volume) (bool, error) {
		e := l.partials[v.UUID]
		if e == nil {
			return false, nil
		}
		return r.completePartial(ctx, v, e.Dataset)
	})
}

func (c Copy) completePartial(ctx context.Context, v manifest.Volume, d zfs.Dataset) (changed bool, err error) {
	properties := propertiesFor(v, d)
	if bytes, isThick := properties["refreservation"]; isThick {
		properties[volume.PropPending+"refreservation"] = bytes
		delete(properties, "refreservation")
	}
	properties[volume.PropReplaces] = v.Name
	return c.setProperties(ctx, d, properties)
}

// finishPartials puts the complete datasets in the place of their volumes. It needs no manifest, so a
// promotion can finish this step after a crash.
func (c Copy) finishPartials(ctx context.Context, l listing) (changed bool, err error) {
	owners := map[string]*manifest.Entry{}
	for _, e := range l.Tree {
		owners[e.Path] = e
	}
	var complete []*manifest.Entry
	for uuid, e := range l.partials {
		name, _ := e.Own(volume.PropReplaces)
		isNameAvailable := owners[name] == nil || owners[name] == l.volumes[uuid]
		if manifest.IsVolumeName(name) && isNameAvailable {
			complete = append(complete, e)
		}
	}
	var renames sync.Mutex // zfs finds the origin of a promoted clone by its name
	finish := func(e *manifest.Entry) error {
		if old := l.volumes[e.UUID()]; old != nil {
			renames.Lock()
			defer renames.Unlock()
			if err := c.displace(ctx, l, *old, e); err != nil {
				return fmt.Errorf("cannot replace %s: %w", old.Name, err)
			}
		}
		name, _ := e.Own(volume.PropReplaces)
		return c.ZFS.Rename(ctx, e.Name, c.child(name))
	}
	return len(complete) > 0, forEach(complete, func(e *manifest.Entry) error {
		c.noteCleanup(e, finish(e))
		return ctx.Err()
	})
}

// displace retires the old dataset of a volume. The partial dataset takes over the snapshots that both share.
func (c Copy) displace(ctx context.Context, l listing, old manifest.Entry, partial *manifest.Entry) error {
	isLastCopy := hasLastCopy(&old, partial)
	if isReplacement(partial, old.UUID()) {
		if err := c.ZFS.Promote(ctx, partial.Name); err != nil {
			return err
		}
		old.Snapshots = old.Snapshots[old.Index(partial.OriginGUID)+1:]
	}
	return c.retire(ctx, &old, isLastCopy || c.mustKeep(l, &old))
}

// hasLastCopy reports whether the old dataset of a volume may have data that its partial dataset lacks. The sender may
// have lost the volume or its snapshots, and have only an older backup.
func hasLastCopy(old, partial *manifest.Entry) bool {
	if hasVanished := absenceOf(old) != ""; hasVanished {
		return true
	}
	if sharesHistory := isReplacement(partial, old.UUID()) || old.Origin == partial; sharesHistory {
		return false
	}
	return slices.ContainsFunc(old.Snapshots, func(s zfs.Dataset) bool {
		isUserSnapshot := record.IsMarked(s) && !record.IsHiddenName(manifest.ShortName(s))
		return isUserSnapshot && partial.Index(manifest.GUID(s)) < 0
	})
}
