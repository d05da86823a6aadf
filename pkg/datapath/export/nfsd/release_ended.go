package nfsd

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/datapath/export"
)

var _ export.LockKeeper = (*Exporter)(nil)

// ReleaseEnded implements export.LockKeeper. A node cannot release a lock through a stale file handle. Its new mount
// would renew the lease, so the old pod's lock would block the new pod for ever.
func (e *Exporter) ReleaseEnded(_ context.Context, v export.Volume, c export.Client) error {
	if id, err := FilesystemID(v.Source); id == "" {
		return err // a filesystem that is not mounted has no locks
	}
	r := &Releaser{e.caches}
	needsUnlock := !strings.HasPrefix(parseMountOptions(c.MountOptions).version, "4") // the server does not list the locks of NFS 3
	err := r.eachClientAt(c.Node.Addresses, v.Source, func(client string, addr netip.Addr, _ string) error {
		mayHaveOthers, err := e.exportsAnythingTo(addr)
		if err != nil {
			return err
		}
		if mayHaveOthers && usesSeveralFilesystems(client) {
			needsUnlock = true
			return nil
		}
		if err := control(filepath.Join(client, "ctl"), "expire\n"); err != nil && !isGone(err) {
			return fmt.Errorf("cannot expire NFS client %s: %w", addr, err)
		}
		return nil
	})
	if hasOtherNodes := len(v.Grants) > 0; needsUnlock && !hasOtherNodes {
		err = errors.Join(err, r.unlock(v.Source))
	}
	return err
}

// exportsAnythingTo includes the exports of other programs.
func (e *Exporter) exportsAnythingTo(addr netip.Addr) (bool, error) {
	table, err := e.table()
	for _, hosts := range table {
		for host := range hosts {
			if mayInclude(host, []netip.Addr{addr}) {
				return true, nil
			}
		}
	}
	return false, err
}

// eachClientAt is like eachClientOf, but reads the state only of the clients at the given addresses.
func (r *Releaser) eachClientAt(addresses []netip.Addr, dir string, visit func(client string, addr netip.Addr, file string) error) error {
	clients, err := filepath.Glob(filepath.Join(r.proc, "fs/nfsd/clients/*"))
	if err != nil {
		return err
	}
	return visitClients(slices.DeleteFunc(clients, func(client string) bool {
		addr, err := clientAddress(filepath.Join(client, "info"))
		return err == nil && !slices.Contains(addresses, addr)
	}), dir, visit)
}
