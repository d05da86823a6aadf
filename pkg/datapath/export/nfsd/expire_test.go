package nfsd_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/datapath/export"
)

// cacheFiles are the kernel's cache files in a fake host. They record writes, but their
// listings never change.
type cacheFiles struct {
	*world
	dir string
}

func newCacheFiles(w *world) cacheFiles {
	k := cacheFiles{w, filepath.Join(w.host.Paths().Proc, "net/rpc")}
	k.reset("", "")
	return k
}

// reset sets the listings and forgets earlier writes.
func (k cacheFiles) reset(handles, exports string) {
	for name, text := range map[string]string{
		"auth.unix.ip/flush": "1\n", "nfsd.fh/flush": "1\n", "nfsd.export/flush": "1\n", "nfsd.export/channel": "", "nfsd.fh/channel": "",
		"nfsd.fh/content": "#domain fsidtype fsid [path]\n" + handles, "nfsd.export/content": "#path domain(flags)\n" + exports,
	} {
		path := filepath.Join(k.dir, name)
		k.must(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644))
	}
}

func (k cacheFiles) text(name string) string {
	raw, err := os.ReadFile(filepath.Join(k.dir, name))
	k.must(err)
	return strings.TrimSpace(string(raw))
}

func (k cacheFiles) flushed(cache string) bool { return k.text(cache+"/flush") != "1" }

func TestChangesReachTheKernelsCaches(t *testing.T) {
	const one, two, both = "192.0.2.1", "192.0.2.2", "192.0.2.1 192.0.2.2"
	for name, c := range map[string]struct {
		from, to         string // clients
		handles, exports string // listings
		expired          string // domain
		flush, addresses bool
	}{
		"first client":                   {to: one, addresses: true},
		"unused volume is unpublished":   {from: one, exports: "/tank/csi/10\t192.0.2.1(rw)\n"},
		"second client":                  {from: one, to: both, exports: "/tank/csi/1\t*,192.0.2.1(rw)\n", addresses: true},
		"denied client is added":         {from: one, to: both, exports: "# /tank/csi/1\t$192.0.2.2()\n", expired: "$" + two, addresses: true},
		"one client is removed":          {from: both, to: one, exports: "/tank/csi/1\t192.0.2.1(rw)\n# /tank/csi/1\t192.0.2.2(rw)\n", expired: two},
		"client under a host name":       {from: both, to: one, exports: "# /tank/csi/1\tworker(rw)\n", flush: true},
		"last client under a host name":  {from: one, exports: "# /tank/csi/1\tworker(rw)\n", expired: "worker", flush: true},
		"idle client frees the mount":    {from: one, handles: "192.0.2.1 6 0x07f9 /tank/csi/1\n", flush: true},
		"last client frees the mount":    {from: one, exports: "# /tank/csi/1\t192.0.2.1(rw)\n", expired: one, flush: true},
		"grant survives the expiry":      {from: both, to: one, exports: "/tank/csi/1\t192.0.2.2(rw)\n", expired: two, flush: true},
		"denied parent":                  {to: one, exports: "# /tank\t192.0.2.1()\n", flush: true, addresses: true},
		"denied root":                    {to: one, exports: "# /\t*()\n", flush: true, addresses: true},
		"denied handle":                  {to: one, handles: "# 192.0.2.1 1 0x00000000\n", flush: true, addresses: true},
		"denials of another client":      {to: one, handles: "# 192.0.2.9 1 0x00000000\n", exports: "# /tank\t192.0.2.9()\n", addresses: true},
		"expired grants are not denials": {to: one, handles: "# 192.0.2.1 1 0x00000000 /\n", exports: "# /\t192.0.2.1(ro)\n", addresses: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := fakeWorld(t)
			k := newCacheFiles(w)
			volume := func(clients string) export.Volume {
				v := w.volume(uuidA, strings.Fields(clients)...)
				v.Source = "/tank/csi/1"
				return v
			}
			w.works(w.Ensure(t.Context(), volume(c.from)))
			k.reset(c.handles, c.exports)
			w.works(w.Ensure(t.Context(), volume(c.to)))
			want := ""
			if c.expired != "" {
				want = c.expired + " " + w.host.Paths().Proc + "/4711/root/tank/csi/1 1"
			}
			equal(w, "answer", k.text("nfsd.export/channel"), want)
			equal(w, "exports flushed", k.flushed("nfsd.export"), c.flush)
			equal(w, "handles flushed", k.flushed("nfsd.fh"), c.flush)
			equal(w, "addresses flushed", k.flushed("auth.unix.ip"), c.addresses)
		})
	}
}

// A daemon can die after it changed mountd's table, while the kernel still grants access.
func TestFirstCallOfAProcessFlushes(t *testing.T) {
	w := fakeWorld(t)
	k := newCacheFiles(w)
	for _, first := range []bool{true, false} {
		k.reset("", "")
		w.works(w.Ensure(t.Context(), w.volume(uuidA)))
		equal(w, "exports flushed", k.flushed("nfsd.export"), first)
		equal(w, "addresses flushed", k.flushed("auth.unix.ip"), first)
	}
}

func TestFailedFlushIsRepeated(t *testing.T) {
	w := fakeWorld(t)
	k := newCacheFiles(w)
	w.works(w.Ensure(t.Context(), w.volume(uuidA, "192.0.2.1")))
	k.reset("", "/"+strings.ReplaceAll(w.volume(uuidA).Source[1:], " ", `\040`)+"\t192.0.2.1(rw)\n")
	flush := filepath.Join(k.dir, "nfsd.export/flush")
	w.must(os.Remove(flush), os.Mkdir(flush, 0o755))
	if err := w.Remove(t.Context(), uuidA); err == nil {
		t.Fatal("the removal succeeded, although the kernel still grants access")
	}
	w.must(os.Remove(flush))
	k.reset("", "")
	w.works(w.Remove(t.Context(), uuidA))
	equal(w, "exports flushed", k.flushed("nfsd.export"), true)
}

func TestEarlierHandlesLeaveTheKernelsCache(t *testing.T) {
	const earlier, current = "11111111111111111111111111111111", "22222222222222222222222222222222"
	for name, c := range map[string]struct {
		handles, expired string
		flush            bool
	}{
		// The listing never changes, so the exporter also flushes after it has expired an entry.
		"earlier handle":           {handles: "192.0.2.1 6 0x" + earlier + " /tank/csi/1\n", expired: `192.0.2.1 6 \x` + earlier + " 1", flush: true},
		"handle under a host name": {handles: "worker 6 0x" + earlier + " /tank/csi/1\n", flush: true},
		"current handle":           {handles: "192.0.2.1 6 0x" + current + " /tank/csi/1\n"},
		"another volume":           {handles: "192.0.2.1 6 0x" + earlier + " /tank/csi/10\n"},
	} {
		t.Run(name, func(t *testing.T) {
			w := fakeWorld(t)
			k := newCacheFiles(w)
			v := w.volume(uuidA, "192.0.2.1")
			v.Source, v.Grants[0].FilesystemID = "/tank/csi/1", current
			w.works(w.Ensure(t.Context(), w.volume(uuidA)))
			k.reset(c.handles, "")
			w.works(w.Ensure(t.Context(), v))
			equal(w, "answer", k.text("nfsd.fh/channel"), c.expired)
			equal(w, "handles flushed", k.flushed("nfsd.fh"), c.flush)
		})
	}
}
