package nfsd

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// sweepTimeout limits the wait for the flush that follows an unexport.
const sweepTimeout = 5 * time.Second

// expire makes the kernel request the paths of the jobs from mountd again, without flushing the
// whole cache. If expire fails, the caller must flush the caches.
//
// expire replaces each outdated entry with a denial that has already expired. An NFS request
// that is waiting for the entry during the replacement is denied. expire therefore does not
// touch entries that a client with unchanged access could need.
func (e *Exporter) expire(ctx context.Context, jobs []*job) error {
	settings := e.settings.recent()
	entries, err := e.caches.served(settings.RootDir)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(entries, func(c cacheEntry) bool { return slices.ContainsFunc(jobs, c.needsFlush) }); i >= 0 {
		return fmt.Errorf("the cached answer for client %s cannot be replaced safely", entries[i].domain)
	}
	for _, c := range entries {
		if !slices.ContainsFunc(jobs, c.isOutdatedBy) {
			continue
		}
		path, err := settings.inMountdNamespace(settings.RootDir.OnHost(c.path))
		if err != nil {
			return err
		}
		if err := e.caches.expireExport(c.domain, path); err != nil {
			return err
		}
	}
	// Read again even if nothing was replaced, because a listing can skip an entry while the
	// cache changes (__cache_seq_start in net/sunrpc/cache.c).
	if entries, err = e.caches.served(settings.RootDir); err != nil {
		return err
	}
	if i := slices.IndexFunc(entries, func(c cacheEntry) bool { return c.valid && slices.ContainsFunc(jobs, c.isOutdatedBy) }); i >= 0 {
		return fmt.Errorf("the kernel still grants %s to %s", entries[i].path, entries[i].domain)
	}
	if err := e.expireHandles(jobs); err != nil { // mountd can have repeated an answer from its earlier table
		return err
	}
	if slices.ContainsFunc(entries, func(c cacheEntry) bool { return slices.ContainsFunc(jobs, c.holdsUnexported) }) {
		return e.sweepSoon(ctx)
	}
	return nil
}

// sweepSoon removes expired entries from the kernel's caches, so that an administrator can
// unmount the unexported paths. If the caches were already flushed during the current second,
// the sweep must wait, and runs in the background.
func (e *Exporter) sweepSoon(ctx context.Context) error {
	last, err := LastFlush(e.paths.Proc)
	if err != nil {
		return err
	}
	if last < time.Now().Unix() {
		return e.caches.sweep(ctx, last)
	}
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), sweepTimeout)
		defer cancel()
		if err := e.caches.sweep(ctx, last); err != nil {
			// This failure is harmless, because Tarn sweeps again before it unmounts a busy volume.
			e.log.WithError(err).Debug("cannot remove expired entries from the kernel's export caches")
		}
	}()
	return nil
}

// isOutdatedBy reports whether the job changes the access that an export entry describes.
func (c cacheEntry) isOutdatedBy(j *job) bool {
	if c.handle || j.source == "" || !isAtOrBelow(c.path, j.source) {
		return false
	}
	addr, ok := c.address()
	return !ok || !hasAddress(j.keep, addr)
}

// holdsUnexported reports whether the entry keeps a filesystem busy whose last client the job
// removes. An idle client has only an entry in the handle cache, because those never expire.
func (c cacheEntry) holdsUnexported(j *job) bool {
	return len(j.drop) > 0 && len(j.add)+len(j.keep) == 0 && isAtOrBelow(c.path, j.source)
}

// needsFlush reports whether the job makes the entry stale while running requests may need it.
// Such an entry must be removed by a flush, because replacing it would deny those requests.
func (c cacheEntry) needsFlush(j *job) bool {
	addr, known := c.address()
	if c.isOutdatedBy(j) {
		// The domain is a host name or a wildcard. It could belong to a client that keeps its access.
		return !known && (len(j.keep) > 0 || len(j.drop) > 0 && len(j.add) > 0)
	}
	// To reach the volume, a new client needs file handles and the directories above the volume.
	// The client's other volumes can need the same entries.
	onTheWay := c.handle || c.path != j.source && isAtOrBelow(j.source, c.path)
	return c.denial && onTheWay && len(j.add) > 0 && (!known || hasAddress(j.add, addr))
}

// address returns the client address in the entry's domain. A domain has one of two forms
// (auth_unix_ip in support/export/cache.c). It is either "$ADDRESS", or a comma-separated list
// of all client names in mountd's table that match the address.
func (c cacheEntry) address() (netip.Addr, bool) {
	for name := range strings.SplitSeq(strings.TrimPrefix(c.domain, "$"), ",") {
		if addr, err := netip.ParseAddr(name); err == nil {
			return addr.Unmap(), true
		}
	}
	return netip.Addr{}, false
}

func hasAddress(clients []client, addr netip.Addr) bool {
	return slices.ContainsFunc(clients, func(c client) bool { return c.addr == addr })
}
