package fakezfs

import (
	"context"
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// PoolState implements controller.Watcher. It does not block on a suspended pool.
func (f *ZFS) PoolState(_ context.Context, dataset string) (string, error) {
	pool, _, _ := strings.Cut(dataset, "/")
	f.faults.mu.Lock()
	defer f.faults.mu.Unlock()
	suspended := f.faults.refuses
	select {
	case <-f.faults.resumed:
	default:
		suspended = true
	}
	switch {
	case pool != f.poolName || f.faults.state == "":
		return "", refuse(zfs.ErrNotExist, "pool %s is not imported", pool)
	case suspended:
		return zfs.Suspended, nil
	}
	return f.faults.state, nil
}

// SetState sets the state that the pool reports unless it is suspended. An empty state means
// that the pool is not imported.
func (f *ZFS) SetState(state string) {
	f.faults.mu.Lock()
	defer f.faults.mu.Unlock()
	f.faults.state = state
}

// IsMounting implements controller.Watcher.
func (f *ZFS) IsMounting(context.Context) (bool, error) {
	f.faults.mu.Lock()
	defer f.faults.mu.Unlock()
	return f.faults.mounting, nil
}

// SetMounting sets whether another process, such as an import, is mounting filesystems.
func (f *ZFS) SetMounting(mounting bool) {
	f.faults.mu.Lock()
	defer f.faults.mu.Unlock()
	f.faults.mounting = mounting
}

// Mounts implements controller.Watcher.
func (f *ZFS) Mounts(ctx context.Context) (map[string]string, error) {
	return do(ctx, f, "mounts", "", func() (map[string]string, error) {
		dirs := map[string]string{}
		for name, n := range f.nodes {
			if n.mountedAt != "" {
				dirs[name] = n.mountedAt
			}
		}
		return dirs, nil
	})
}

// KeysMissing implements controller.Watcher.
func (f *ZFS) KeysMissing(ctx context.Context, parent string) (map[string]bool, error) {
	return do(ctx, f, "keysmissing", parent, func() (map[string]bool, error) {
		p, err := f.findParent(parent)
		if err != nil {
			return nil, err
		}
		missing := map[string]bool{}
		for _, n := range f.children(p) {
			if f.keyMissing(n) {
				missing[n.name] = true
			}
		}
		return missing, nil
	})
}
