package reconcile

import (
	"context"
	"maps"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// maxNamedKeys limits the datasets that one command names, so that its arguments always fit.
const maxNamedKeys = 2000

// readKeyStates returns the states of the keys of a pool's volumes and tombstones. If the pool has no
// encrypted volumes, it returns nil without running a command.
func (rc *Reconciler) readKeyStates(ctx context.Context, p *pool.Pool, records []*record.Volume, state *pass) (map[string]zfs.KeyState, error) {
	encrypted := slices.DeleteFunc(slices.Concat(records, p.Index.ListTombstones()), func(r *record.Volume) bool { return !r.IsEncrypted() })
	if len(encrypted) == 0 {
		return nil, nil
	}
	defer rc.heartbeat.Beat()
	ctx, cancel := context.WithTimeout(ctx, rc.pools.ListTimeout(p.Name))
	defer cancel()
	return op.Get(ctx, rc.pools.Read("read key status", p.Name), func(ctx context.Context) (map[string]zfs.KeyState, error) {
		list := func() (map[string]zfs.KeyState, error) { return rc.keys.States(ctx, p) }
		keys, cached, err := rc.listings[p].KeyStates(list)
		if !cached {
			return keys, err
		}
		if keys, ok := rc.refreshKeys(ctx, keys, encrypted, state); ok {
			return keys, nil
		}
		return list()
	})
}

// refreshKeys returns a copy of cached with the current states of the given volumes. ZFS cannot
// unload the key of a mounted filesystem or an exported zvol, so only the others are read. The
// result is false if the caller must list the pool instead, as after a concurrent deletion.
func (rc *Reconciler) refreshKeys(ctx context.Context, cached map[string]zfs.KeyState, encrypted []*record.Volume, state *pass) (map[string]zfs.KeyState, bool) {
	mounts, err := rc.cfg.Host.Mounts(ctx)
	if err != nil {
		return nil, false
	}
	keys := maps.Clone(cached)
	var unused []string
	for _, r := range encrypted {
		name, exported := r.Dataset.Name, state.before[r.Params.Protocol].ByUUID[r.ExportID]
		key, listed := keys[name]
		_, isMounted := mounts[name]
		isExported := exported.Complete && exported.Source == r.ZvolLink()
		if listed && (isMounted || isExported) {
			keys[name] = zfs.KeyState{Root: key.Root, Loaded: true}
		} else {
			unused = append(unused, name)
		}
	}
	if len(unused) > maxNamedKeys {
		return nil, false
	}
	current, err := rc.cfg.ZFS.KeyStatesOf(ctx, unused)
	maps.Copy(keys, current)
	return keys, err == nil
}
