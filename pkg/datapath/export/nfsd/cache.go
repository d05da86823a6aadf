package nfsd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/mount"
)

// The kernel keeps mountd's answers in these caches (Documentation/filesystems/nfs/rpc-cache.rst).
const (
	// addressCache maps a client's address to its domain, which is mountd's name for the client.
	addressCache = "auth.unix.ip"
	// handleCache maps a domain and the filesystem ID in a file handle to a path.
	handleCache = "nfsd.fh"
	// exportCache maps a domain and a path to export options.
	exportCache = "nfsd.export"
)

// exportCaches returns the caches that keep filesystems busy, in the order in which nfs-utils
// flushes them.
func exportCaches() []string { return []string{handleCache, exportCache} }

// caches gives access to the kernel's caches. A missing cache is empty, because the files
// exist only while nfsd is loaded.
type caches struct {
	// proc is /proc, except in tests.
	proc string
}

// file returns the path of one of a cache's files. Reading "content" lists the entries, and
// writing "flush" expires them all. Reading "channel" returns the kernel's pending requests,
// and writing "channel" answers them.
func (k caches) file(cache, name string) string { return filepath.Join(k.proc, "net/rpc", cache, name) }

// cacheEntry is an entry of the handle cache or of the export cache.
type cacheEntry struct {
	// handle is true for an entry of the handle cache. Such an entry has a path only if it grants
	// access.
	handle       bool
	domain, path string
	// fsid is the filesystem ID of a volume's handle, in the form of a request.
	fsid string
	// valid is true if the entry grants access and has not expired.
	valid bool
	// denial is true if mountd denied access or has not answered yet.
	denial bool
}

// entries returns the entries of the handle cache and the export cache.
func (k caches) entries() ([]cacheEntry, error) { return k.entriesOf(exportCaches()...) }

func (k caches) entriesOf(names ...string) ([]cacheEntry, error) {
	var entries []cacheEntry
	for _, cache := range names {
		raw, err := os.ReadFile(k.file(cache, "content"))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		entries = append(entries, parseCache(cache, string(raw))...)
	}
	return entries, nil
}

// served is like entries, but returns paths on the server. The kernel lists those of the host.
func (k caches) served(root RootDir) ([]cacheEntry, error) {
	return k.servedFrom(root, exportCaches()...)
}

func (k caches) servedFrom(root RootDir, names ...string) ([]cacheEntry, error) {
	entries, err := k.entriesOf(names...)
	for i := range entries {
		entries[i].path, _ = root.Served(entries[i].path)
	}
	return entries, err
}

// parseCache parses the listing of a cache. A line is "DOMAIN TYPE 0xID PATH" for the handle
// cache, and "PATH<tab>DOMAIN(OPTIONS)" for the export cache. A denial has no path or no options.
// Entries that are not valid start with "# " (expkey_show and svc_export_show in fs/nfsd/export.c).
func parseCache(cache, raw string) []cacheEntry {
	var entries []cacheEntry
	for line := range strings.Lines(raw) {
		line, invalid := strings.CutPrefix(line, "# ")
		f := strings.FieldsFunc(line, func(c rune) bool { return c == ' ' || c == '\t' || c == '\n' })
		switch {
		case cache == handleCache && len(f) >= 3 && strings.HasPrefix(f[2], "0x"):
			entry := cacheEntry{handle: true, domain: mount.Unescape(f[0]), fsid: requestedID(f[1], f[2]), valid: !invalid, denial: len(f) == 3}
			if !entry.denial {
				entry.path = mount.Unescape(f[3])
			}
			entries = append(entries, entry)
		case cache == exportCache && len(f) == 2 && strings.HasPrefix(f[0], "/"):
			domain, opts, _ := strings.Cut(f[1], "(")
			entries = append(entries, cacheEntry{domain: mount.Unescape(domain), path: mount.Unescape(f[0]), valid: !invalid, denial: opts == ")"})
		}
	}
	return entries
}

// expireExport replaces an entry of the export cache with a denial that expired in 1970
// (svc_export_parse in fs/nfsd/export.c).
func (k caches) expireExport(domain, path string) error {
	return writeProc(k.file(exportCache, "channel"), fmt.Sprintln(escapeWord(domain), escapeWord(path), 1))
}

// escapeWord escapes a text so that the kernel's qword_get reads it as one word.
func escapeWord(path string) string {
	return mount.Escape(path, func(c byte) bool { return c <= ' ' || c == '\\' || c >= 0x7f })
}

func isAtOrBelow(path, dir string) bool {
	rest, ok := strings.CutPrefix(path, dir)
	return ok && (rest == "" || rest[0] == '/' || dir == "/")
}
