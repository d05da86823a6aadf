// Package nfsd exports directories with the kernel's NFS server.
//
// Each export is written to its own file in /etc/exports.d. An export without a file would
// soon disappear, because nearly every zfs command reloads the exports from these files.
// Tarn makes the same change in mountd's export table, etab, and expires the kernel's cached
// answers for the path.
//
// Export files and etab hold paths on the server. These differ from the host's paths only if
// nfs.conf sets rootdir.
package nfsd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/base/smallfile"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
)

// Paths locates the NFS server's files. Tests use temporary directories.
type Paths struct {
	// ExportsDir holds the export files. It is created if necessary.
	ExportsDir string
	// Etab is mountd's table of active exports (exportfs(8)), unless the server's settings move it.
	Etab string
	// Proc is the mount point of procfs.
	Proc string
	// Root is the host's root directory, to which the paths in nfs.conf refer.
	Root string
}

// HostPaths are the standard locations on Linux.
var HostPaths = PathsBelow("/")

// PathsBelow returns the standard locations below a root directory.
func PathsBelow(root string) Paths {
	return Paths{
		ExportsDir: filepath.Join(root, "etc/exports.d"), Etab: filepath.Join(root, "var/lib/nfs/etab"), Proc: filepath.Join(root, "proc"), Root: root,
	}
}

// Runner runs commands. *run.Runner implements it.
type Runner interface {
	Run(ctx context.Context, c run.Cmd) ([]byte, error)
}

// Exporter exports over NFS.
type Exporter struct {
	run       Runner
	paths     Paths
	instance  string
	log       logrus.FieldLogger
	settings  settingsCache
	etabCache etabCache
	caches    caches
	// ready runs checkServer. A reconcile calls it for hundreds of volumes at once.
	ready *sharedCheck
	// cachesCurrent is true if the kernel's caches are known to match mountd's table. It is false
	// at startup and after a failure, which makes the next batch flush the caches.
	cachesCurrent atomic.Bool
	// squashesPseudoRoot is nil until the version of mountd is known.
	squashesPseudoRoot atomic.Pointer[bool]

	mu sync.Mutex
	// jobs is the queue for the next batch. working is true while runJobs runs.
	jobs    []*job
	working bool
	// warned suppresses repeated warnings.
	warned op.LogOnce
}

var _ export.Exporter = (*Exporter)(nil)

// New returns an Exporter. The names of its export files contain a hash of the instance
// name, so that several driver instances can share a host.
func New(r Runner, paths Paths, instance string, log logrus.FieldLogger) *Exporter {
	e := &Exporter{run: r, paths: paths, instance: instance, log: log, caches: caches{paths.Proc}}
	e.settings.server = Server(paths)
	e.ready = newSharedCheck(e.checkServer)
	return e
}

// Ensure implements export.Exporter.
func (e *Exporter) Ensure(ctx context.Context, v export.Volume) error {
	if err := checkPath(v.Source); err != nil {
		return err
	}
	wanted := clients(v)
	if len(wanted) == 0 {
		return e.unexport(ctx, v.UUID, v.Source)
	}
	if err := e.Ready(ctx); err != nil {
		return err
	}
	if err := checkNoLinks(v.Source); err != nil {
		return err
	}
	settings := e.settings.recent()
	e.warnManagedGroups(settings)
	source, err := settings.ExportPath(v.Source)
	if err != nil {
		return err
	}
	path := e.file(v.UUID)
	before, err := readFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	// If the volume's path has changed, unexport the old path before overwriting the export
	// file. After an interruption, the next call needs that file to find the old path.
	if before.source != "" && before.source != source {
		if err := e.apply(ctx, before.source, nil, before); err != nil {
			return err
		}
	}
	if err := e.writeFile(path, exportFile{id: v.ID, source: source, clients: wanted}); err != nil {
		return err
	}
	return e.apply(ctx, source, wanted, before)
}

// Remove implements export.Exporter.
func (e *Exporter) Remove(ctx context.Context, uuid string) error {
	return e.unexport(ctx, uuid, "")
}

// unexport removes all clients of the volume in three steps. First it removes the clients
// from the export file, so that exportfs -r cannot restore them. Then it updates mountd's
// table. It deletes the file last, because a retry needs the file to find the exported path.
// dir is the volume's directory on the host, or "" if it is unknown.
func (e *Exporter) unexport(ctx context.Context, uuid, dir string) error {
	path := e.file(uuid)
	before, err := readFile(path)
	missing := errors.Is(err, fs.ErrNotExist)
	if missing && dir == "" {
		return nil
	}
	if err != nil && !missing {
		return err
	}
	settings, err := e.settings.refresh()
	if err != nil {
		return err
	}
	source, _ := settings.RootDir.Served(dir) // a directory outside rootdir has no export
	if missing {
		if source == "" {
			return nil
		}
		return e.apply(ctx, source, nil, exportFile{})
	}
	if before.source == "" {
		// The export file does not name the exported path. Delete the file and make exportfs
		// reload all exports instead.
		if err := settings.SplitTables(); err != nil {
			return fmt.Errorf("%w: %s", err, SplitTablesAdvice)
		}
		if err := atomicfile.Remove(path); err != nil {
			return err
		}
		if err := e.commit(ctx, &job{reread: true}); err != nil {
			return e.redactError(err, source)
		}
		return e.unexport(ctx, uuid, dir)
	}
	if err := e.writeFile(path, exportFile{id: "closing", source: before.source}); err != nil {
		return err
	}
	if err := e.apply(ctx, before.source, nil, before); err != nil {
		return err
	}
	if source != "" && source != before.source {
		if err := e.apply(ctx, source, nil, before); err != nil {
			return err
		}
	}
	return atomicfile.Remove(path)
}

// List implements export.Exporter.
func (e *Exporter) List(context.Context) ([]export.Status, error) {
	files, err := filepath.Glob(filepath.Join(e.paths.ExportsDir, e.prefix()+"*"+suffix))
	if err != nil {
		return nil, err
	}
	table, err := e.table()
	if err != nil {
		return nil, err
	}
	var list []export.Status
	for _, path := range files {
		st, ok, err := e.status(path, table)
		if err != nil {
			return nil, err
		}
		if ok {
			list = append(list, st)
		}
	}
	return list, nil
}

// ListForeign returns the exports whose paths are not in this instance's export files.
func (e *Exporter) ListForeign(context.Context) ([]export.Foreign, error) {
	// Read mountd's table before the export files. Ensure writes them in the opposite order, so
	// an export that Tarn is just creating is never reported as foreign.
	table, err := e.table()
	if err != nil {
		return nil, err
	}
	ours, err := e.sources()
	if err != nil {
		return nil, err
	}
	root := e.settings.recent().RootDir
	var list []export.Foreign
	for source, hosts := range table {
		for host := range hosts {
			if !ours[source] {
				list = append(list, export.Foreign{Name: hostPath(host, source), Client: host, Source: root.OnHost(source)})
			}
		}
	}
	return list, nil
}

// table returns mountd's export table, which the caller must not modify.
func (e *Exporter) table() (etab, error) { return e.etabCache.read(e.settings.recent().Etab) }

// sources returns the paths in the export files of this instance.
func (e *Exporter) sources() (map[string]bool, error) {
	files, err := filepath.Glob(filepath.Join(e.paths.ExportsDir, e.prefix()+"*"+suffix))
	if err != nil {
		return nil, err
	}
	ours := map[string]bool{}
	for _, path := range files {
		f, err := readFile(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if f.source != "" {
			ours[f.source] = true
		}
	}
	return ours, nil
}

// Status implements export.Exporter.
func (e *Exporter) Status(_ context.Context, uuid string) (export.Status, bool, error) {
	table, err := e.table()
	if err != nil {
		return export.Status{}, false, err
	}
	return e.status(e.file(uuid), table)
}

// status compares an export file with mountd's export table. It returns false if the file is
// missing.
func (e *Exporter) status(path string, table etab) (export.Status, bool, error) {
	f, err := readFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return export.Status{}, false, nil
	}
	if err != nil {
		return export.Status{}, false, err
	}
	add, drop := table.difference(f.source, f.clients)
	st := export.Status{
		UUID:     strings.TrimSuffix(strings.TrimPrefix(filepath.Base(path), e.prefix()), suffix),
		Complete: len(add) == 0 && len(drop) == 0,
		Source:   e.settings.recent().RootDir.OnHost(f.source),
	}
	for host := range table[f.source] {
		st.Clients = append(st.Clients, host)
	}
	slices.Sort(st.Clients)
	return st, true, nil
}

// writeFile replaces an export file if its content differs.
func (e *Exporter) writeFile(path string, f exportFile) error {
	text := f.String()
	if have, err := smallfile.Read(path); err == nil && string(have) == text {
		return nil
	}
	if err := atomicfile.MkdirAll(e.paths.ExportsDir, 0o755); err != nil {
		return err
	}
	// Replace writes a temporary file into the exports directory. That is safe, because exportfs
	// only reads files whose names end in .exports (exports(5)).
	if err := atomicfile.Replace(path, []byte(text), 0o644); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// clients returns one client for each address in the volume's grants.
func clients(v export.Volume) []client {
	var list []client
	seen := map[netip.Addr]bool{}
	for _, g := range v.SortedGrants() {
		for _, a := range g.Addresses {
			if seen[a] {
				continue
			}
			seen[a] = true
			list = append(list, client{addr: a, options: optionsFor(v.Squash, g.ReadOnly).withFilesystemID(g.FilesystemID)})
		}
	}
	return list
}
