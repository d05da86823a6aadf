package nfsd

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/smallfile"
)

// With netlink, mountd of nfs-utils 2.9.1 denies a request for an unmounted volume instead of
// leaving it pending. The denial never expires (cache_nl_process_expkey in
// support/export/cache.c), so the client would get ESTALE until the next flush.

// replaceDenials answers the denied handle requests for volumes that are now mounted and
// exported to the denied client. The kernel lists a pending request like a denial. Answering it
// is harmless, because mountd would give the same answer.
func (e *Exporter) replaceDenials() error {
	raw, err := smallfile.Read(e.caches.file(handleCache, "content"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	entries := parseCache(handleCache, string(raw))
	denied := map[string][]string{} // filesystem IDs by domain
	for _, c := range entries {
		if c.denial && c.fsid != "" {
			denied[c.domain] = append(denied[c.domain], c.fsid)
		}
	}
	if len(denied) == 0 {
		return nil
	}
	s := e.settings.recent()
	table, err := e.etabCache.read(s.Etab)
	if err != nil {
		return err
	}
	// A denial for a deleted volume can stay for a long time. Examine only the few paths that the
	// client may use and that the kernel has no answer for.
	type answer struct{ domain, dir string }
	answered := map[answer]bool{}
	for _, c := range entries {
		answered[answer{c.domain, c.path}] = true
	}
	var errs []error
	for domain, ids := range denied {
		for _, served := range table.pathsOf(domain) {
			dir := s.RootDir.OnHost(served)
			if answered[answer{domain, dir}] {
				continue
			}
			current, err := table.handleIDs(served, dir, domain)
			errs = append(errs, err)
			for _, id := range current {
				if slices.Contains(ids, id) {
					errs = append(errs, e.answerForVolume(handleRequest{client: escapeWord(domain), fsid: id}, served, dir))
				}
			}
		}
	}
	return errors.Join(errs...)
}

// answerForVolume answers a request, unless the path belongs to an export of another program.
func (e *Exporter) answerForVolume(r handleRequest, served, dir string) error {
	ours, err := e.sources()
	if err != nil || !ours[served] {
		return err
	}
	return e.answer(r, dir)
}

// pathsOf returns the paths that are exported to a domain with the option mountpoint, as all
// volumes are.
func (t etab) pathsOf(domain string) []string {
	var paths []string
	for path, hosts := range t {
		for host, o := range hosts {
			if o.mountpoint != "" && mayBeInDomain(host, domain) {
				paths = append(paths, path)
				break
			}
		}
	}
	return paths
}

// requestedID converts a filesystem ID of type fsidUUID16 from its form in a cache's listing to
// its form in a request. The listing prints 32-bit numbers, and a request prints their bytes. It
// returns "" for all other IDs.
func requestedID(kind, listed string) string {
	raw, err := hex.DecodeString(strings.TrimPrefix(listed, "0x"))
	if err != nil || kind != fsidUUID16 || len(raw) != 16 {
		return ""
	}
	for word := range slices.Chunk(raw, 4) {
		binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
	}
	return `\x` + hex.EncodeToString(raw)
}
