package check

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nfsd"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// nfsSettings checks the settings of nfs.conf(5) and of the running mountd. Without a problem, it
// adds one finding.
func (c *Checker) nfsSettings(_ context.Context, add func(...Finding)) {
	s, err := c.host.nfsServer().Settings()
	if err != nil {
		add(fail("nfs settings", "see `nfsconf --dump`", "%v", err))
		return
	}
	list := c.nfsListeners(s)
	if err := s.SplitTables(); err != nil {
		list = append(list, warn("nfs state directory", nfsd.SplitTablesAdvice, "%v", err))
	}
	if groups, managed := s.ManagedGroups(); managed {
		list = append(list, warn("nfs groups", groups.Advice, nfsd.ManagedGroupsEffect))
	}
	if s.NeedsMoreThreads() {
		list = append(list, warn("nfs threads", "run `tarn init --raise-nfs-threads`, or choose a number with threads= in the section [nfsd] of /etc/nfs.conf",
			"the server has its default number of threads, which limits parallel writes"))
	}
	if s.Netlink {
		list = append(list, warn("nfs upcalls", "set no-netlink=y in the sections [mountd] and [exportd] of /etc/nfs.conf and restart nfs-server",
			"mountd uses netlink, so clients can get ESTALE instead of waiting while a volume is locked or not mounted"))
	}
	if len(list) == 0 {
		list = append(list, ok("nfs settings", "the export table is %s", s.Etab))
	}
	add(list...)
}

// nfsListeners checks that the server offers what nodes mount by default, now and after its next
// start. These findings are warnings, because mount options can select something else.
func (c *Checker) nfsListeners(s nfsd.Settings) []Finding {
	var found, advice []string
	for _, p := range c.cfg.Pools {
		server, _ := netip.ParseAddr(p.Addresses[0]) // the configuration is valid
		for _, o := range c.host.nfsServer().Obstacles(s, nfsd.Mount{Server: server}) {
			if !slices.Contains(found, o.Found) {
				found, advice = append(found, o.Found), append(advice, o.Advice)
			}
		}
	}
	if len(found) > 0 {
		return []Finding{warn("nfs mounts", strings.Join(advice, "; "), "fail by default, because the server %s", strings.Join(found, " and "))}
	}
	for _, tag := range []string{"vers4", "vers4.2", "tcp"} {
		if v := s.Conf.Get("nfsd", tag); !v.Bool(true) {
			return []Finding{warn("nfs mounts", "set "+tag+"=y there", "fail by default after the server's next start, because %s sets %s=%s", v.File, tag, v.Text)}
		}
	}
	return nil
}

// nfsPath checks that NFS 4 clients can reach the volumes of a pool, which are mounted below base.
func nfsPath(p config.Pool, base string, s nfsd.Settings, table string) Finding {
	what := "nfs path of " + p.Name
	served, err := s.ExportPath(base)
	if err != nil {
		return fail(what, "change rootdir or the mountpoint", "%v", err)
	}
	route := s.RouteTo(table, served)
	roots := volume.ShortList(route.Roots)
	switch {
	case route.Open:
		return warn(what, nfsd.RootExportAdvice, "%s has fsid=0, so only the clients of that export can mount volumes with NFS 4", roots)
	case len(route.Roots) > 0:
		return fail(what, nfsd.RootExportAdvice, "%s has fsid=0, which hides all volumes from NFS 4", roots)
	case len(route.Secured) > 0:
		return warn(what, "add sys to its option sec, or give the parent a mountpoint outside that export",
			"%s does not accept sec=sys, so its clients need Kerberos to reach the volumes", volume.ShortList(route.Secured))
	}
	return ok(what, "%s", served)
}
