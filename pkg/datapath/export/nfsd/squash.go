package nfsd

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// SquashesRootAt reports whether NFS 4 clients may pass a directory as the anonymous user. They look up each ancestor of
// their export as root, and the options of that ancestor decide whether root is squashed. The result is true after an error.
func (e *Exporter) SquashesRootAt(ctx context.Context, dir string) (bool, error) {
	table, tableErr := e.table()
	served, err := e.settings.recent().ExportPath(dir)
	if err := errors.Join(tableErr, err); err != nil || table.exposes(served, nil) {
		return true, err
	}
	if known := e.squashesPseudoRoot.Load(); known != nil {
		return *known, nil
	}
	squashes, err := e.hasOldMountd(ctx)
	if err == nil {
		e.squashesPseudoRoot.Store(&squashes)
	}
	return squashes, err
}

// CheckAnonymousGroup returns an error if an export covers the directory and squashes root to a group other than 65534.
// Its clients could not enter that directory once it is closed.
func (e *Exporter) CheckAnonymousGroup(dir string) error {
	table, tableErr := e.table()
	served, err := e.settings.recent().ExportPath(dir)
	if err := errors.Join(tableErr, err); err != nil {
		return err
	}
	return table.checkAnonymousGroup(served)
}

func (t etab) checkAnonymousGroup(dir string) error {
	for exported, hosts := range t {
		for host, o := range hosts {
			squashesRoot := o.allSquash || !o.noRootSquash
			if squashesRoot && o.anonGID != defaultAnon && (exported == dir || EtabEntry{exported, host, o}.ExposesChild(dir)) {
				return fmt.Errorf("the export of %s has anongid=%s, so the nodes could not pass a closed %s: remove that option, or set closeParents to false and run `chmod 755 %[3]s`", exported, o.anonGID, dir)
			}
		}
	}
	return nil
}

// hasOldMountd reports whether mountd squashes root in the directories that nobody exports. It has stopped that in
// nfs-utils 2.5.3 (pseudo_root in v4root.c). nfsv4.exportd, which can replace it, is newer than that.
func (e *Exporter) hasOldMountd(ctx context.Context) (bool, error) {
	out, err := e.run.Run(ctx, run.Cmd{Tool: "rpc.mountd", Args: []string{"--version"}})
	if errors.Is(err, exec.ErrNotFound) {
		return false, nil
	}
	version := make([]int, 3)
	if err == nil {
		_, err = fmt.Sscanf(string(out), "rpc.mountd version %d.%d.%d", &version[0], &version[1], &version[2])
	}
	if err != nil {
		return true, fmt.Errorf("cannot read the version of rpc.mountd: %w", err)
	}
	return slices.Compare(version, []int{2, 5, 3}) < 0, nil
}
