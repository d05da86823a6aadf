package nfsd

import (
	"net/netip"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
)

// An NFS 4 client walks from the server's root to a volume. mountd normally builds a virtual
// root with the directories above each export. It builds none, for any client, as soon as one
// export has fsid=0 (v4root_needed in support/export/xtab.c). exports(5) has no option for such
// virtual directories, so Tarn could replace them only by exporting the host's real root.

// RootExportAdvice is the remedy for an export with fsid=0.
const RootExportAdvice = "remove fsid=0 or fsid=root from that export, run `exportfs -r` and let its clients mount the full path, or add nfsvers=3 to the class's mountOptions"

// roots returns the exports with fsid=0. exportfs writes fsid=root in this form too.
func (t etab) roots() []EtabEntry {
	var list []EtabEntry
	for dir, hosts := range t {
		for host, o := range hosts {
			if slices.Contains(strings.Split(o.extra, ","), "fsid=0") {
				list = append(list, EtabEntry{dir, host, o})
			}
		}
	}
	return list
}

// leadsTo reports whether a client may reach a share from an export with fsid=0. The share's path
// must lead from that export to the same directory, through filesystems that are all exported.
// An empty list of addresses stands for any client.
func (t etab) leadsTo(base RootDir, share string, client []netip.Addr) bool {
	above := path.Dir(share) // the volume itself may not be mounted yet
	return slices.ContainsFunc(t.roots(), func(root EtabEntry) bool {
		dir := path.Join(root.Path, above)
		if !mayInclude(root.Client, client) || !isSameFile(base.OnHost(dir), base.OnHost(above)) {
			return false
		}
		for ; dir != root.Path; dir = path.Dir(dir) {
			if isMountPoint(base.OnHost(dir)) && !t.exposes(dir, client) {
				return false
			}
		}
		return true
	})
}

// exposes reports whether an export may give a client access to the filesystem at dir.
func (t etab) exposes(dir string, client []netip.Addr) bool {
	for above := dir; ; above = path.Dir(above) {
		for host, o := range t[above] {
			if mayInclude(host, client) && (above == dir || EtabEntry{above, host, o}.ExposesChild(dir)) {
				return true
			}
		}
		if above == "/" {
			return false
		}
	}
}

// mayInclude reports whether the client of an export can match one of the addresses. Names,
// patterns and netgroups are not resolved, so they always can.
func mayInclude(host string, addresses []netip.Addr) bool {
	if a, err := netip.ParseAddr(host); err == nil {
		return len(addresses) == 0 || slices.Contains(addresses, a)
	}
	network, err := netip.ParsePrefix(host)
	return err != nil || len(addresses) == 0 || slices.ContainsFunc(addresses, network.Contains)
}

func isMountPoint(dir string) bool {
	device := func(name string) (uint64, bool) {
		info, err := os.Stat(name)
		if err != nil {
			return 0, false
		}
		st, ok := info.Sys().(*syscall.Stat_t)
		return st.Dev, ok
	}
	own, ok := device(dir)
	parent, parentOK := device(path.Dir(dir))
	return ok && parentOK && own != parent
}

// Route describes how other exports affect the way of NFS 4 clients to the volumes in a directory.
type Route struct {
	// Roots lists the exports with fsid=0, as HOST:PATH.
	Roots []string
	// Open is true if the clients of one of Roots can reach the volumes.
	Open bool
	// Secured lists the exports above the volumes that do not accept sec=sys. mountd prefers them to
	// its virtual directories, so their clients need Kerberos to pass.
	Secured []string
}

// RouteTo examines the text of mountd's table for the volumes below dir, a path on the server.
func (s Settings) RouteTo(rawEtab, dir string) Route {
	table := parseEtab(rawEtab)
	r := Route{Open: table.leadsTo(s.RootDir, path.Join(dir, "volume"), nil)}
	for _, root := range table.roots() {
		r.Roots = append(r.Roots, hostPath(root.Client, root.Path))
	}
	for _, e := range EtabEntries(rawEtab) {
		if isAtOrBelow(dir, e.Path) && e.options.sec != "" && !slices.Contains(strings.Split(e.options.sec, ":"), "sys") {
			r.Secured = append(r.Secured, hostPath(e.Client, e.Path))
		}
	}
	slices.Sort(r.Roots)
	return r
}
