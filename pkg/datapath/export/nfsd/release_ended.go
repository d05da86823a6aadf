package nfsd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"

	"github.com/tarn-csi/tarn/pkg/datapath/export"
)

var _ export.LockKeeper = (*Exporter)(nil)

// ReleaseEnded implements export.LockKeeper. A node cannot close a file or release a lock through a stale file handle.
// Its new mount would renew the lease, so the old pod's lock would block the new pod for ever.
func (e *Exporter) ReleaseEnded(_ context.Context, v export.Volume, c export.Client) error {
	r := &Releaser{e.caches}
	clients, err := r.clientsAt(c.Node.Addresses)
	if err != nil {
		return err
	}
	exported, err := e.exportedTo(c.Node.Addresses)
	if err != nil {
		return err
	}
	if len(exported) == 0 { // a lost node, whose state on all its former volumes would return with the lease
		for client, addr := range clients {
			if hasLapsed(client) {
				err = errors.Join(err, expireClient(client, addr))
			}
		}
	}
	if id, statErr := FilesystemID(v.Source); id == "" {
		return errors.Join(err, statErr) // a filesystem that is not mounted has no locks
	}
	err = errors.Join(err, visitClients(slices.Collect(maps.Keys(clients)), v.Source, func(client string, addr netip.Addr, _ string) error {
		if len(exported) > 0 && usesOtherExports(client, v.Source, exported) {
			return nil
		}
		return expireClient(client, addr)
	}))
	// The server does not list the locks of NFS 3, and can only release those of all nodes.
	usesVersion3, hasOtherNodes := !strings.HasPrefix(parseMountOptions(c.MountOptions).version, "4"), len(v.Grants) > 0
	if err != nil || !usesVersion3 || hasOtherNodes {
		return err
	}
	hasVersion4State := false
	err = r.eachClientOf(v.Source, func(string, netip.Addr, string) error { hasVersion4State = true; return nil })
	if err != nil || hasVersion4State {
		return err
	}
	return r.unlock(v.Source)
}

// exportedTo returns the paths that a node can mount. It includes the exports of other programs.
func (e *Exporter) exportedTo(addresses []netip.Addr) (paths []string, err error) {
	table, err := e.table()
	for path, hosts := range table {
		for host := range hosts {
			if mayInclude(host, addresses) {
				paths = append(paths, e.settings.recent().RootDir.OnHost(path))
			}
		}
	}
	return paths, err
}

// usesOtherExports reports whether a client has state outside dir that it can still use. Its state on other volumes
// that it has lost does not count, or each of those would protect the others. An unknown filesystem counts as in use.
func usesOtherExports(client, dir string, exported []string) bool {
	devices, err := devicesWithState(client)
	mounts, mountErr := mountinfo.GetMounts(nil)
	if err != nil || mountErr != nil {
		return true
	}
	for _, device := range devices {
		var points []string
		for _, m := range mounts {
			if fmt.Sprintf("%02x:%02x", m.Major, m.Minor) == device {
				points = append(points, m.Mountpoint)
			}
		}
		isExported := slices.ContainsFunc(points, func(point string) bool {
			return slices.ContainsFunc(exported, func(path string) bool { return isAtOrBelow(path, point) || isAtOrBelow(point, path) })
		})
		if len(points) == 0 || isExported && !slices.Contains(points, dir) {
			return true
		}
	}
	return false
}

// clientsAt returns the NFSv4 clients that have one of the addresses, by their directory in /proc.
func (r *Releaser) clientsAt(addresses []netip.Addr) (map[string]netip.Addr, error) {
	all, err := filepath.Glob(filepath.Join(r.proc, "fs/nfsd/clients/*"))
	if err != nil {
		return nil, err
	}
	found := map[string]netip.Addr{}
	for _, client := range all {
		addr, err := clientAddress(filepath.Join(client, "info"))
		if err != nil && !isGone(err) {
			return nil, err
		}
		if slices.Contains(addresses, addr) {
			found[client] = addr
		}
	}
	return found, nil
}
