package orphan

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// NodeState reads the node service's state on a storage host that is also a node.
type NodeState interface {
	// Sessions returns the targets of this instance for which the host has a session or saved login
	// settings. The result maps each target name to its volume UUID.
	Sessions(ctx context.Context) (map[string]string, error)
	// Staged returns the volumes that the node has recorded as staged. The result maps each
	// staging path to a volume ID.
	Staged(ctx context.Context) (map[string]string, error)
	// Pods returns the IDs of the ephemeral volumes that the node has recorded. The boolean
	// result is false if no node service stores such records on this host.
	Pods(ctx context.Context) (ids map[string]bool, known bool, err error)
}

// nodeUsage holds the results of the NodeState methods.
type nodeUsage struct {
	sessions, staged map[string]string
	pods             map[string]bool
	podsKnown        bool
}

func (f *Finder) readNodeUsage(ctx context.Context) (l nodeUsage, err error) {
	if f.cfg.NodeState == nil {
		return l, nil
	}
	var err1, err2, err3 error
	l.sessions, err1 = f.cfg.NodeState.Sessions(ctx)
	l.staged, err2 = f.cfg.NodeState.Staged(ctx)
	l.pods, l.podsKnown, err3 = f.cfg.NodeState.Pods(ctx)
	return l, errors.Join(err1, err2, err3)
}

// orphans returns the sessions and stage records whose volume does not exist. They are marked
// RemovalKept, because only the node service can check whether they are safe to remove.
func (l nodeUsage) orphans(pools *pool.Set, uuids, ids map[string]bool) []Orphan {
	var all []Orphan
	for target, uuid := range l.sessions {
		if !uuids[uuid] {
			all = append(all, Orphan{Kind: KindSession, Name: target, Removal: RemovalKept,
				Why: "a session or node record of a volume that does not exist: the node service removes it in its next sweep, unless it is in use"})
		}
	}
	for path, id := range l.staged {
		if v, err := volume.ParseID(id); err == nil && pools.Find(v.Pool) != nil && !ids[id] {
			all = append(all, Orphan{Kind: KindStage, Name: path, Removal: RemovalKept,
				Why: fmt.Sprintf("volume %s is staged here but does not exist: NodeUnstageVolume removes the stage record", v)})
		}
	}
	return all
}

// podOrphans returns the ephemeral volumes that the node service on this host has no record
// of.
//
// The node writes a record before it creates a volume, and removes the record after it
// deletes the volume. The records are read both before and after the volumes are listed, so
// that a concurrent creation or deletion does not look like an orphan.
func (f *Finder) podOrphans(ctx context.Context, before nodeUsage) ([]Orphan, error) {
	if !before.podsKnown {
		return nil, nil
	}
	var found []Orphan
	var errs []error
	for _, p := range f.pools.All() {
		list, err := f.ephemeralVolumes(ctx, p)
		found, errs = append(found, list...), append(errs, err)
	}
	after, _, err := f.cfg.NodeState.Pods(ctx)
	if err != nil {
		return nil, errors.Join(append(errs, err)...)
	}
	return slices.DeleteFunc(found, func(o Orphan) bool { return before.pods[o.volume.String()] || after[o.volume.String()] }), errors.Join(errs...)
}

// ephemeralVolumes returns all ephemeral volumes of a pool as candidate orphans.
func (f *Finder) ephemeralVolumes(ctx context.Context, p *pool.Pool) ([]Orphan, error) {
	if _, err := f.observer.ObserveAvailablePool(ctx, p); err != nil {
		return nil, err
	}
	return op.Get(ctx, f.pools.Read("list volumes of pods", p.Name), func(ctx context.Context) ([]Orphan, error) {
		records, err := p.ListVolumes(ctx)
		if err != nil {
			return nil, err
		}
		var all []Orphan
		for _, r := range records {
			if r.Params.Ephemeral {
				all = append(all, Orphan{Kind: KindPod, Name: r.Dataset.Name, Removal: RemovalKept, volume: r.ID,
					Why: fmt.Sprintf("the node service on this host has no record of the ephemeral volume of %s: if the pod is gone, run `tarn unpublish %s NODE` and `zfs destroy %s`",
						record.ReadOwner(r.Dataset), r.ID, r.Dataset.Name)})
			}
		}
		return all, nil
	})
}
