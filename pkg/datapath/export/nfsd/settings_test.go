package nfsd_test

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nfsd"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// put writes files below the fake host's root. The content "-> TARGET" creates a symbolic link to
// a path of that host, and "=> TEXT" creates a link with that text.
func (w *world) put(files map[string]string) {
	w.Helper()
	for name, text := range files {
		path := w.onHost(name)
		w.must(os.MkdirAll(filepath.Dir(path), 0o755), os.RemoveAll(path))
		if target, ok := strings.CutPrefix(text, "-> "); ok {
			w.must(os.Symlink(w.onHost(target), path))
		} else if target, ok := strings.CutPrefix(text, "=> "); ok {
			w.must(os.Symlink(target, path))
		} else {
			w.must(os.WriteFile(path, []byte(text), 0o644))
		}
	}
}

func (w *world) onHost(name string) string { return filepath.Join(w.host.Paths().Root, name) }

func (w *world) contains(name, text string) bool {
	w.Helper()
	raw, err := os.ReadFile(w.onHost(name))
	w.must(err)
	return strings.Contains(string(raw), text)
}

func (w *world) refuses(err, kind error, words ...string) {
	w.Helper()
	w.fails(err, kind)
	for _, word := range words {
		equal(w, word+" in "+err.Error(), strings.Contains(err.Error(), word), true)
	}
}

func TestAccessChangesInTheTableThatMountdReads(t *testing.T) {
	const conf = "[mountd]\nstate-directory-path=/srv/state\n"
	for name, c := range map[string]struct {
		files  map[string]string
		tables []string
	}{
		"nfs.conf": {map[string]string{"etc/nfs.conf.d/a.conf": conf}, []string{"srv/state"}},
		"exportd": {map[string]string{"etc/nfs.conf": "[exportd]\nstate-directory-path=/srv/state\n", "proc/4711/stat": "4711 (nfsv4.exportd) S 1\n"},
			[]string{"srv/state"}},
		"command line":         {map[string]string{"proc/4711/cmdline": "rpc.mountd\x00-s\x00/srv/state\x00"}, []string{"srv/state", "var/lib/nfs"}},
		"set after the start":  {map[string]string{"etc/nfs.conf": conf, "proc/4711/fd/5": "=> /var/lib/nfs/etab (deleted)"}, []string{"srv/state", "var/lib/nfs"}},
		"gone since the start": {map[string]string{"proc/4711/fd/5": "=> /srv/state/etab"}, []string{"srv/state", "var/lib/nfs"}},
	} {
		t.Run(name, func(t *testing.T) {
			w := fakeWorld(t)
			w.put(map[string]string{"srv/state/etab": ""})
			w.put(c.files)
			v := w.volume(uuidA, "192.0.2.1")
			w.works(w.Ensure(t.Context(), v))
			st, _ := w.status(uuidA)
			equal(w, "complete", st.Complete, true)
			for _, dir := range c.tables {
				equal(w, "granted in "+dir, w.contains(dir+"/etab", "192.0.2.1"), true)
			}
			w.works(w.exporter("tarn.example").Remove(t.Context(), uuidA))
			for _, dir := range c.tables {
				equal(w, "granted in "+dir, w.contains(dir+"/etab", "192.0.2.1"), false)
			}
			w.contains("var/lib/nfs/export-lock", "") // exportfs locks this file with every state directory
		})
	}
}

// exportfs -r cannot revoke anything if mountd reads another table.
func TestDamagedFileIsKeptWhileExportfsWritesAnotherTable(t *testing.T) {
	w := fakeWorld(t)
	w.put(map[string]string{"srv/state/etab": "", "proc/4711/fd/5": "=> /srv/state/etab"})
	w.works(w.Ensure(t.Context(), w.volume(uuidA, "192.0.2.1")))
	files, err := filepath.Glob(w.onHost("etc/exports.d/*"))
	w.must(err, os.WriteFile(files[0], nil, 0o644))
	w.refuses(w.Remove(t.Context(), uuidA), fault.Precondition, "state-directory-path")
	equal(w, "files", w.files(), 1)
}

func TestOnlyTheHostsOwnMountdCounts(t *testing.T) {
	for name, files := range map[string]map[string]string{
		"another network": {"proc/4711/ns/net": "", "proc/self/ns/net": ""},
		"another root":    {"proc/4711/root": "-> etc", "proc/self/root": "-> /"},
		"another user":    {"proc/4711/status": "Name:\trpc.mountd\nUid:\t1000\t0\t0\t0\n"},
		"another program": {"proc/4711/exe": "=> /usr/bin/su"},
	} {
		t.Run(name, func(t *testing.T) {
			w := fakeWorld(t)
			w.put(files)
			w.refuses(w.Ready(t.Context()), fault.Unavailable, "mountd is not running on the host")
			w.put(map[string]string{"proc/5000/stat": "5000 (rpc.mountd) S 1\n", "proc/5000/status": "Uid:\t0\t0\t0\t0\n", "proc/5000/exe": "=> /usr/sbin/rpc.mountd (deleted)"})
			w.works(w.Ready(t.Context()))
		})
	}
}

func TestRootDirIsLeftOutOfExportedPaths(t *testing.T) {
	w := fakeWorld(t)
	outside := w.volume(uuidB, "192.0.2.1")
	w.dir = w.onHost("srv/csi")
	v := w.volume(uuidA, "192.0.2.1")
	// The parent process of mountd's workers has no thread in rootdir.
	w.put(map[string]string{
		"etc/nfs.conf": "[exports]\nrootdir=/link/\n", "link": "-> srv", "proc/4711/task/4711/root": "-> /",
		"proc/4712/stat": "4712 (rpc.mountd) S 4711\n", "proc/4712/task/4712/root": "-> /", "proc/4712/task/4713/root": "-> srv",
	})
	share, err := w.share(v.Source, "")
	w.works(err)
	equal(w, "share", share, "/csi/0123")
	w.works(w.Ensure(t.Context(), v))
	w.exportAll()
	w.granted(share, "192.0.2.1")
	st, _ := w.status(uuidA)
	equal(w, "source", st.Source, v.Source)

	k := newCacheFiles(w)
	k.reset("", "# "+v.Source+"\t192.0.2.1(rw)\n")
	w.works(w.Ensure(t.Context(), w.volume(uuidA)))
	w.granted(share)
	equal(w, "expired entry", k.text("nfsd.export/channel"), "192.0.2.1 "+w.onHost("proc/4712/root")+v.Source+" 1")

	_, err = w.share(outside.Source, "")
	w.refuses(err, fault.Precondition, "/etc/nfs.conf sets rootdir=", "mountpoint below")
	w.refuses(w.Ensure(t.Context(), outside), fault.Precondition, "rootdir")
}

func TestChangedRootDirNeedsARestart(t *testing.T) {
	for name, files := range map[string]map[string]string{
		"added":   {"etc/nfs.conf": "[exports]\nrootdir=/etc\n", "proc/4711/task/1/root": "-> /"},
		"removed": {"proc/4711/task/1/root": "-> /", "proc/4711/task/2/root": "-> etc"},
	} {
		t.Run(name, func(t *testing.T) {
			w := fakeWorld(t)
			v := w.volume(uuidA, "192.0.2.1")
			w.works(w.Ensure(t.Context(), v))
			w.put(files)
			w.refuses(w.Remove(t.Context(), uuidA), fault.Unavailable, "rootdir", "restart nfs-server")
			w.refuses(w.Ensure(t.Context(), v), fault.Unavailable, "rootdir")
		})
	}
}

func TestShareNamesTheSettingThatDefeatsAMount(t *testing.T) {
	const versions, ports, table = "proc/fs/nfsd/versions", "proc/fs/nfsd/portlist", "var/lib/nfs/etab"
	for _, c := range []struct{ file, text, options, want string }{
		{table, "/srv/private\t198.51.100.0/24(ro,fsid=0)\n", "", "fsid=0"},
		{table, "/srv/private\t*(ro,crossmnt,fsid=0)\n", "nfsvers=4.1", "fsid=0"},
		{table, "/\t198.51.100.0/24(ro,crossmnt,fsid=0)\n", "", "fsid=0"},
		{table, "/\t192.0.2.0/24(ro,fsid=0)\n", "", "fsid=0"}, // /proc is another filesystem
		{table, "/\t192.0.2.0/24(ro,fsid=0)\n/proc\t192.0.2.1(ro)\n", "", ""},
		{table, "/\t192.0.2.0/24(ro,crossmnt,fsid=0)\n", "", ""},
		{table, "/srv/private\t*(ro,fsid=0)\n", "vers=3", ""},
		{table, "/srv/private\t*(ro,fsid=10)\n", "", ""},
		{versions, "+3 +4 +4.1 -4.2", "", "vers4.2=y in the section [nfsd] of /etc/nfs.conf"},
		{versions, "+3 +4 +4.1 -4.2", "vers=4", ""},
		{versions, "+3 +4 +4.1 -4.2", "minorversion=1", ""},
		{versions, "+3 -4 -4.0 -4.1 -4.2", "v4.1", "vers4=y"},
		{versions, "+3 +4 -4.0 +4.1 +4.2", "vers=4 minorversion=0", "vers4.0=y"},
		{versions, "-3 +4 +4.1 +4.2", "nfsvers=3", "vers3=y"},
		{ports, "tcp 20490\n", "", "port=2049"},
		{ports, "tcp 20490\n", "port=20490", ""},
		{ports, "rdma 20049\n", "proto=tcp", "tcp=y"},
		{ports, "rdma 20049\n", "proto=rdma", ""},
		{"etc/nfs.conf", "[nfsd]\nhost=198.51.100.1\n", "", "host=198.51.100.1,192.0.2.10"},
		{"etc/nfs.conf", "[nfsd]\nhost=198.51.100.1, 192.0.2.10\n", "", ""},
		{"etc/nfs.conf", "[nfsd]\nhost=nas\n", "", ""},
	} {
		w := fakeWorld(t)
		w.put(map[string]string{c.file: c.text})
		_, err := w.share("/proc/sys/v", c.options)
		if c.want == "" && err != nil || c.want != "" && (fault.Kind(err) != fault.Precondition || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "private")) {
			t.Errorf("%q with %q: %v, want %q", c.text, c.options, err, c.want)
		}
	}
}

// share returns the path that a node with the given mount options is told to mount.
func (w *world) share(source, options string) (string, error) {
	v := export.Volume{Source: source, Portals: []netip.AddrPort{netip.MustParseAddrPort("192.0.2.10:2049")}}
	node := volume.NodeID{Name: "a", Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.1")}}
	contact, err := w.Contact(w.Context(), v, export.Client{Node: node, MountOptions: strings.Fields(options)})
	return contact[volume.KeyShare], err
}

func TestManagedGroupsAreTracedToTheirSource(t *testing.T) {
	const defaults, stock = "etc/default/nfs-kernel-server", "RPCMOUNTDOPTS=\"--manage-gids\"\n"
	for want, files := range map[string]map[string]string{
		"manage-gids=n in the section [mountd] of /etc/nfs.conf.d/local.conf": {"etc/nfs.conf.d/local.conf": "[mountd]\nmanage-gids = 1\n", defaults: stock},
		"RPCMOUNTDOPTS in /etc/default/nfs-kernel-server":                     {"proc/4711/cmdline": "rpc.mountd\x00--manage-gids\x00", defaults: stock},
		"mountd's command line": {"proc/4711/cmdline": "rpc.mountd\x00-Fg\x00", defaults: "#" + stock},
		"no longer has":         {"proc/4711/fd/4": "=> /proc/4711/net/rpc/auth.unix.gid/channel"},
		// Since nfs-utils 2, Debian's units ignore /etc/default.
		"": {defaults: stock, "etc/nfs.conf": "[mountd]\nmanage-gids=y\n[exportd]\nmanage-gids=y\n", "etc/nfs.conf.d/tarn.conf": "[mountd]\nmanage-gids=n\n"},
	} {
		w := fakeWorld(t)
		w.put(files)
		s, err := nfsd.Server(w.host.Paths()).Settings()
		if groups, managed := s.ManagedGroups(); err != nil || managed != (want != "") || !strings.Contains(groups.Advice, want) {
			t.Errorf("%+v, %t, %v; want %q", groups, managed, err, want)
		}
		w.works(w.Ensure(t.Context(), w.volume(uuidA, "192.0.2.1")))
		w.works(w.Ensure(t.Context(), w.volume(uuidB, "192.0.2.1")))
		equal(w, "warnings", strings.Count(w.log.String(), "supplementalGroups"), min(len(want), 1))
	}
}
