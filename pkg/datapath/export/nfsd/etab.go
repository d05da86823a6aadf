package nfsd

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/tarn-csi/tarn/pkg/linux/mount"
)

// etab is mountd's export table. It contains the export options, indexed by path and then by
// client. Client names are not normalised.
type etab map[string]map[string]options

// etabCache caches mountd's parsed export table until the file changes. Without the cache,
// the whole file would be parsed again for each volume.
type etabCache struct {
	mu sync.Mutex
	// file is the etab file that was parsed last. It stays open, because otherwise a new file
	// could reuse the inode number and appear unchanged.
	file *os.File
	info os.FileInfo
	last etab
}

// read returns the export table, which the caller must not modify. If the file is missing,
// the table is empty. read never sees a partly written file, because all writers replace the
// file atomically.
func (t *etabCache) read(path string) (etab, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return etab{}, nil
	}
	if err == nil && t.file != nil && os.SameFile(info, t.info) && info.Size() == t.info.Size() && info.ModTime().Equal(t.info.ModTime()) {
		return t.last, nil
	}
	if err == nil {
		err = t.parse(path)
	}
	if err != nil {
		return nil, fmt.Errorf("read mountd's table: %w", err)
	}
	return t.last, nil
}

// parse reads the file and caches the result.
func (t *etabCache) parse(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	var raw []byte
	if err == nil {
		raw, err = io.ReadAll(f)
	}
	if err != nil {
		return errors.Join(err, f.Close())
	}
	if t.file != nil {
		err = t.file.Close()
	}
	t.file, t.info, t.last = f, info, parseEtab(string(raw))
	return err
}

// EtabEntry is one line of mountd's export table.
type EtabEntry struct {
	Path, Client string
	options      options
}

// ExposesChild reports whether clients of this export can access the filesystem mounted at
// dir. That is the case if dir is below the exported path and the export has the crossmnt
// option (see exports(5)).
func (e EtabEntry) ExposesChild(dir string) bool {
	return strings.Contains(e.options.extra, "crossmnt") && dir != e.Path && isAtOrBelow(dir, e.Path)
}

// EtabEntries parses mountd's export table. Each line has the form PATH<tab>CLIENT(OPTIONS);
// see xtab.c in nfs-utils. Malformed lines are skipped, because they grant no access.
func EtabEntries(raw string) []EtabEntry {
	var entries []EtabEntry
	for line := range strings.Lines(raw) {
		path, rest, hasTab := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		host, rest, opened := strings.Cut(rest, "(")
		opts, closed := strings.CutSuffix(rest, ")")
		if hasTab && opened && closed {
			entries = append(entries, EtabEntry{mount.Unescape(path), host, parseOptions(opts)})
		}
	}
	return entries
}

// parseEtab indexes the entries of mountd's table by path and client.
func parseEtab(raw string) etab {
	table := etab{}
	for _, e := range EtabEntries(raw) {
		if table[e.Path] == nil {
			table[e.Path] = map[string]options{}
		}
		table[e.Path][e.Client] = e.options
	}
	return table
}

// difference compares the current clients of the source directory with the wanted clients.
// It returns the clients that must be added or updated, and the hosts that must be removed.
// Host names are returned exactly as they appear in the table.
func (t etab) difference(source string, wanted []client) (add []client, drop []string) {
	want := map[string]bool{}
	for _, c := range wanted {
		host := c.addr.String()
		want[host] = true
		if have, ok := t[source][host]; !ok || c.options != have {
			add = append(add, c)
		}
	}
	for host := range t[source] {
		if !want[host] {
			drop = append(drop, host)
		}
	}
	slices.Sort(drop)
	return add, drop
}

// isAlias reports whether host is just a host name for the address of one of Tarn's own
// clients. Tarn exports only to addresses. But if another export uses a host name with the same
// address, exportfs lists Tarn's export under that name too (client_lookup in
// support/export/client.c). isAlias assumes this if a client in own is missing from the table,
// and host has that client's options.
func (t etab) isAlias(source, host string, own []client) bool {
	if !isHostName(host) {
		return false
	}
	return slices.ContainsFunc(own, func(c client) bool {
		_, listed := t[source][c.addr.String()]
		return !listed && c.options == t[source][host]
	})
}

// isHostName reports whether the client of an export is a single host that is given by name.
func isHostName(host string) bool {
	_, err := netip.ParseAddr(host)
	return err != nil && !strings.ContainsAny(host, "*?[/@")
}

// crossmntParents returns the exports that give access to the source directory through a
// parent directory with the crossmnt option.
func (t etab) crossmntParents(source string) []string {
	var list []string
	for path := source; path != filepath.Dir(path); {
		path = filepath.Dir(path)
		for host, o := range t[path] {
			if (EtabEntry{path, host, o}).ExposesChild(source) {
				list = append(list, hostPath(host, path))
			}
		}
	}
	slices.Sort(list)
	return list
}
