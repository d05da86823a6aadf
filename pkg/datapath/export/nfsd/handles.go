package nfsd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// The kernel checks the ID in a file handle only once, when it asks mountd for the ID's path. It keeps that answer for
// ever, and then admits the handle whenever the client may use the path (exp_find in fs/nfsd/export.c). So the answers
// for an ended publication must be gone before the same client gets the path again.

// maxHandlePasses allows for answers that mountd was still writing when its table changed.
const maxHandlePasses = 4

// expireHandles removes the kernel's answers for the outdated file handles of the volumes that get a client. If it
// fails, the caller must flush the caches.
func (e *Exporter) expireHandles(jobs []*job) error {
	jobs = slices.DeleteFunc(slices.Clone(jobs), func(j *job) bool { return len(j.add) == 0 })
	if len(jobs) == 0 {
		return nil
	}
	// Only two clean readings in a row count, because a listing can skip an entry while the cache changes.
	wasClean := false
	for range maxHandlePasses {
		entries, err := e.caches.servedFrom(e.settings.recent().RootDir, handleCache)
		if err != nil {
			return err
		}
		isClean := true
		for _, c := range entries {
			if !slices.ContainsFunc(jobs, c.isHandleRevokedBy) {
				continue
			}
			if _, isAddress := c.address(); !isAddress || c.fsid == "" {
				return fmt.Errorf("the cached file handle of client %s cannot be replaced safely", c.domain)
			}
			if err := e.caches.expireHandle(c.domain, c.fsid); err != nil {
				return err
			}
			isClean = false
		}
		if isClean && wasClean {
			return nil
		}
		wasClean = isClean
	}
	return fmt.Errorf("the kernel still accepts revoked file handles after %d attempts to remove them", maxHandlePasses)
}

// isHandleRevokedBy reports whether the entry leads to the job's volume, although its client gets other handles or none.
func (c cacheEntry) isHandleRevokedBy(j *job) bool {
	if !c.handle || !c.valid || !isAtOrBelow(c.path, j.source) {
		return false
	}
	addr, isAddress := c.address()
	return !slices.ContainsFunc(slices.Concat(j.keep, j.add), func(wanted client) bool {
		mayBeItsClient := !isAddress || wanted.addr == addr
		isItsID := wanted.options.fsid == "" || c.fsid == wanted.options.requestedID("")
		return mayBeItsClient && isItsID
	})
}

// expireHandle replaces an entry of the handle cache with a denial that expired in 1970 (expkey_parse in fs/nfsd/export.c).
func (k caches) expireHandle(domain, fsid string) error {
	return writeProc(k.file(handleCache, "channel"), fmt.Sprintln(escapeWord(domain), fsidUUID16, fsid, 1))
}

// requestedID returns the filesystem ID in the handles of an export, in the form of a request. own is the result of FilesystemID.
func (o options) requestedID(own string) string {
	return `\x` + cmp.Or(strings.ReplaceAll(o.fsid, "-", ""), own)
}

// handleIDs returns the filesystem IDs in the handles that an export has for a domain, in the form of a request. It
// returns none if dir, the export's directory on the host, is not a mount point.
func (t etab) handleIDs(served, dir, domain string) (ids []string, err error) {
	own, err := FilesystemID(dir)
	for host, o := range t[served] {
		if own != "" && mayBeInDomain(host, domain) {
			ids = append(ids, o.requestedID(own))
		}
	}
	return ids, err
}

// mayBeInDomain reports whether a client in mountd's table can belong to a domain. A domain that is an address may be
// listed under a host name.
func mayBeInDomain(host, domain string) bool {
	names, isAddress := strings.CutPrefix(domain, "$")
	return slices.Contains(strings.Split(names, ","), host) || isAddress && isHostName(host)
}
