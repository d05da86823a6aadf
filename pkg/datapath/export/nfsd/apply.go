package nfsd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// maxCommits limits the attempts to change one export.
const maxCommits = 2

// apply updates mountd's export table, so that exactly the wanted clients can access the
// source directory. The `before` argument is the previous content of the volume's export
// file.
//
// apply checks the result by reading the table again. Another program can run exportfs at the
// same time, and the exit status of exportfs is unreliable.
func (e *Exporter) apply(ctx context.Context, source string, wanted []client, before exportFile) error {
	var commitErr error
	for attempt := 0; ; attempt++ {
		table, err := e.table()
		if err != nil {
			return err
		}
		e.warnCrossmnt(table, source)
		add, drop := table.difference(source, wanted)
		matches := len(add) == 0 && len(drop) == 0
		// A client is foreign if Tarn's export file did not list it. Another export file might list
		// that client, so the next zfs command would restore its access. To detect this, the job
		// runs exportfs -r, which reads all export files.
		foreign := slices.ContainsFunc(drop, func(host string) bool {
			return !before.hasClient(host) && !table.isAlias(source, host, slices.Concat(before.clients, wanted))
		})
		switch {
		case matches && commitErr == nil && (attempt > 0 || e.cachesCurrent.Load()):
			return nil
		case attempt < maxCommits: // Commit below.
		case foreign && e.settings.recent().SplitTables() != nil:
			return fmt.Errorf("cannot remove %s from the export of %s: %w: %s", strings.Join(drop, ", "), source, e.settings.recent().SplitTables(), SplitTablesAdvice)
		case foreign:
			return fault.New(fault.Precondition, "%s is exported to %s by another export file on the host: remove that entry from /etc/exports or from the files in %s",
				source, strings.Join(drop, ", "), e.paths.ExportsDir)
		case commitErr != nil:
			return fault.New(fault.Unavailable, "export %s: %w", source, e.redactError(commitErr, source))
		default:
			return fault.New(fault.Unavailable, "another program keeps changing the export of %s: missing clients %v, unexpected clients %v", source, add, drop)
		}
		keep := slices.DeleteFunc(slices.Clone(wanted), func(c client) bool { return slices.Contains(add, c) })
		if commitErr = e.commit(ctx, &job{source: source, add: add, drop: drop, keep: keep, reread: foreign}); ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// warnCrossmnt logs a warning if a parent of the source directory is exported with the
// crossmnt option. Clients of the parent can access the volume even after it is unexported.
// Each parent export is reported once.
func (e *Exporter) warnCrossmnt(table etab, source string) {
	for _, entry := range table.crossmntParents(source) {
		if e.warned.Changed(entry, "crossmnt") {
			e.log.WithField("export", entry).Warn("a parent directory is exported with crossmnt, which exposes even unpublished volumes: remove crossmnt from that export")
		}
	}
}
