package nfsd

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// Releaser makes the NFS server release filesystems that are no longer exported.
type Releaser struct{ caches }

// NewReleaser returns a Releaser for this host.
func NewReleaser() *Releaser { return &Releaser{caches{HostPaths.Proc}} }

// ReleaseFilesystem drops the NFS client state and export cache entries that prevent dir
// from being unmounted. If dir is "", the filesystem is not mounted and nothing is done. The
// `alive` argument lists the clients that might be using other volumes, and 0.0.0.0 stands for all clients. They are
// not expired while they have a lease and state on another filesystem.
//
// The error says what is still using the filesystem. It is fault.Unavailable if the export
// cache is the only obstacle.
func (r *Releaser) ReleaseFilesystem(ctx context.Context, dir string, alive []netip.Addr) error {
	if dir == "" {
		return nil
	}
	// Flush the export cache even if dropping the client state fails. The flush alone might be
	// enough to free the filesystem.
	stateErr := r.dropClientState(dir, alive)
	cacheErr := r.dropCacheEntries(ctx, dir)
	if stateErr != nil {
		return stateErr
	}
	if cacheErr != nil {
		return fault.New(fault.Unavailable, "%w", cacheErr)
	}
	return nil
}

// maxFlushes limits the attempts to remove a path from the kernel's export caches. Several
// attempts can be needed, because a flush removes nothing if another program has just
// flushed the caches.
const maxFlushes = 3

// dropCacheEntries removes an unexported path from the kernel's export caches, because even
// an expired entry prevents unmounting.
func (r *Releaser) dropCacheEntries(ctx context.Context, dir string) error {
	for range maxFlushes {
		held, err := r.isCached(dir)
		if err != nil || !held {
			return err
		}
		flushed, err := LastFlush(r.proc)
		if err != nil {
			return err
		}
		if err := r.sweep(ctx, flushed); err != nil {
			return fmt.Errorf("cannot remove %s from the kernel's export cache yet, because many exports changed recently: retry after %s (%w)",
				dir, time.Unix(flushed+1, 0).Format(time.TimeOnly), err)
		}
	}
	if held, err := r.isCached(dir); err != nil || !held {
		return err
	}
	return fmt.Errorf("cannot remove %s from the kernel's export cache: run `exportfs -v` to see whether the path is still exported", dir)
}

// isCached reports whether the caches contain dir or a path below it.
func (r *Releaser) isCached(dir string) (bool, error) {
	entries, err := r.entries()
	return slices.ContainsFunc(entries, func(c cacheEntry) bool { return isAtOrBelow(c.path, dir) }), err
}
