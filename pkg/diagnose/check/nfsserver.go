package check

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nfsd"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func (h host) nfsServer() nfsd.Server { return nfsd.Server(nfsd.PathsBelow(h.root)) }

// nfsServer checks that the NFS server is running and listens on a port. It does not rely on the
// export table, because a stopped server can still have entries there.
func (c *Checker) nfsServer() Finding {
	const start = "systemctl start nfs-server"
	threads, err := c.host.nfsServer().Threads()
	switch {
	case errors.Is(err, fs.ErrPermission):
		return fail("nfs server", "run it again as root", "cannot read the server's state: %v", err)
	case err != nil || threads == "0":
		return fail("nfs server", start, "does not run")
	}
	if listening, err := c.host.nfsServer().IsListening(); err != nil || !listening {
		return fail("nfs server", "systemctl restart nfs-server", "listens on no port")
	}
	versions, err := c.host.nfsServer().Versions()
	if err != nil {
		return fail("nfs server", start, "cannot read the enabled versions: %v", err)
	}
	return ok("nfs server", "%s threads, versions %s", threads, versions)
}

// mountd checks that the host's mountd is running, is the only one, and has an export table.
func (c *Checker) mountd() Finding {
	own, rivals := c.host.nfsServer().Mountds()
	others := strings.Join(rivals, ", ")
	switch {
	case own == "" && others != "":
		return fail("mountd", "stop that container, then systemctl start nfs-mountd", "runs only in a container (process %s), which does not read the host's exports", others)
	case own == "":
		return fail("mountd", "systemctl start nfs-mountd", "does not run, so no node can mount")
	case others != "":
		return fail("mountd", "stop that container, or give it its own network", "also runs in a container (process %s), which can deny the mounts of nodes", others)
	}
	s, _ := c.host.nfsServer().Settings() // nfsSettings reports the error
	if _, err := os.Stat(s.Etab); err != nil {
		return fail("mountd", "exportfs -r", "runs without an export table")
	}
	return ok("mountd", "runs")
}

func (c *Checker) exportsDir() Finding {
	st, err := os.Stat(c.host.path("etc/exports.d"))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return ok("exports directory", "/etc/exports.d will be created with the first publication")
	case err != nil:
		return fail("exports directory", "make /etc/exports.d a directory", "%v", err)
	case !st.IsDir():
		return fail("exports directory", "make /etc/exports.d a directory", "/etc/exports.d is a file")
	}
	return ok("exports directory", "/etc/exports.d")
}

// otherExports checks how the host's other NFS exports affect a pool whose volumes are mounted
// below base.
func (c *Checker) otherExports(p config.Pool, base string, published []string, add func(...Finding)) {
	s, _ := c.host.nfsServer().Settings() // nfsSettings reports the error
	table, err := os.ReadFile(s.Etab)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		add(fail("foreign exports of "+p.Name, "exportfs -v", "the export table cannot be read: %v", err))
		return
	}
	add(foreignExports(p.Name, base, published, s.RootDir, string(table)))
	if path.IsAbs(base) { // the check of the parent reports any other mountpoint
		add(nfsPath(p, base, s, string(table)))
	}
}

// foreignExports warns about NFS exports that Tarn did not publish but that expose the base
// directory or its contents. Such exports give other clients access to volumes. The ZFS
// property sharenfs is a possible cause.
func foreignExports(pool, base string, published []string, root nfsd.RootDir, table string) Finding {
	what := "foreign exports of " + pool
	var list []string
	for _, e := range nfsd.EtabEntries(table) {
		e.Path = root.OnHost(e.Path)
		inside := e.Path == base || strings.HasPrefix(e.Path, base+"/")
		if (inside || e.ExposesChild(base)) && !slices.Contains(published, e.Path) {
			list = append(list, e.Path+" to "+e.Client)
		}
	}
	if len(list) > 0 {
		slices.Sort(list)
		return warn(what, "remove them from /etc/exports, /etc/exports.d or the dataset's sharenfs, then exportfs -r",
			"exported without being published: %s", volume.ShortList(list))
	}
	return ok(what, "none")
}
