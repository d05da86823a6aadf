//go:build guest && long

package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// beginRead changes a volume, and holds its backup.
func (g *proxiedHost) beginRead(c *claim) (p pending, content string) {
	g.Helper()
	content = c.change()
	return g.begin("run shop/" + c.name), content
}

func (h *host) wantNoVolume() {
	h.Helper()
	patiently.Until(h, "the end of all volumes", func() bool {
		left, err := realdaemon.State(h.pool, h.daemon.Dir)
		check(h, err)
		return !strings.Contains(fmt.Sprint(left), "dataset ")
	})
}

func TestDelete(t *testing.T) {
	h := newProxiedHost(t, "")
	claims, contents := h.pair()
	bystander := h.create("bystander", "nfs", 8*mib, "backup=none", "backups=none")
	for _, c := range claims {
		run, _ := h.beginRead(c)
		bystander.remove() // restic's mount namespace must not keep it busy
		c.remove()
		h.wantError(run.wait(), "deletion")
	}
	h.wantNoVolume()
	for i, c := range claims {
		c.wantBackup(contents[i])
	}
}

func TestTrash(t *testing.T) {
	h := newProxiedHost(t, "")
	claims, _ := h.pair("keepDeleted=1d")
	for _, c := range claims {
		run, _ := h.beginRead(c)
		c.remove()
		h.wantError(run.wait(), "deletion")
		h.wantClean()
		h.tarn("trash restore shop/" + c.name)
		c.publish() // mounts it
		h.stopPods()
		run, _ = h.beginRead(c)
		c.remove()
		h.tarn("trash empty --yes")
		h.wantError(run.wait(), "deletion")
	}
	h.wantNoVolume()
	h.backup("restore --all", 2)
}

func (c *claim) source() *csi.VolumeContentSource {
	return &csi.VolumeContentSource{Type: &csi.VolumeContentSource_Volume{Volume: &csi.VolumeContentSource_VolumeSource{VolumeId: c.id}}}
}

func TestClones(t *testing.T) {
	h := newProxiedHost(t, "")
	claims, _ := h.pair()
	for _, c := range claims {
		run, content := h.beginRead(c)
		clone := h.createFrom(c.source(), c.name+"-clone", c.kind, map[string]int64{"nfs": 8 * mib, "block": 2 * mib}[c.kind])
		check(t, run.finish())
		c.remove()
		own := clone.change()
		h.backup("run shop/"+clone.name, 1)
		clone.wantBackup(own)
		c.wantBackup(content)
	}
	h.wantClean()
}

func TestRollback(t *testing.T) {
	h := newProxiedHost(t, "")
	claims, contents := h.pair()
	for i, c := range claims {
		h.ok(h.controller().CreateSnapshot(h.deadline(), &csi.CreateSnapshotRequest{Name: "good-" + c.name, SourceVolumeId: c.id}))
		c.change()
		h.backup("run shop/"+c.name, 1) // its bookmark is newer than the snapshot
		run, _ := h.beginRead(c)
		h.tarn("rollback --yes shop/" + c.name + " good-" + c.name)
		h.wantError(run.wait(), "rollback")
		h.backup("run shop/"+c.name, 1)
		c.wantBackup(contents[i])
	}
	h.wantClean()
}

func newMovableHost(t *testing.T) *proxiedHost {
	h := newProxiedHost(t, "")
	check(t, h.daemon.Configure(realdaemon.OneHost))
	h.restart()
	return h
}

func TestDrain(t *testing.T) {
	h := newMovableHost(t)
	claims, saved := h.pair()
	for i, c := range claims {
		content := c.change()
		for _, command := range []string{"run", "restore --as trial/"} {
			p := h.begin(command + " shop/" + c.name)
			h.tarn("pool drain p")
			h.sh("zpool", "export", h.pool.Name)
			h.wantError(p.wait(), "drain")
			h.sh("zpool", "import", "-o", "cachefile=none", "-d", h.pool.Dir, h.pool.Name)
			h.wantClean()
		}
		patiently.Retry(t, "a backup after the import", func() error {
			_, err := h.try("backup run shop/" + c.name)
			return err
		})
		c.wantBackup(saved[i]) // this repeats the interrupted restore, which keeps its backup
		c.wantBackup(content)
	}
}

// takeOver gives the pool to a host with another name, which has only the keys and the configuration in common.
func (h *host) takeOver(name string) {
	h.daemon.Kill()
	h.sh("hostname", name)
	state := h.daemon.Dir + "/state"
	h.daemon.Dir = filepath.Join(h.pool.Dir, name)
	check(h, os.MkdirAll(h.daemon.Dir+"/state", 0o700))
	h.sh("cp", "-a", state+"/certs", state+"/master.key", h.daemon.Dir+"/state")
	h.sh("zpool", "import", "-o", "cachefile=none", "-d", h.pool.Dir, h.pool.Name)
	h.restart()
}

// The pool moves during a backup, once by a drain and once by a crash. The crash leaves the lock of another host.
func TestTakeover(t *testing.T) {
	h := newMovableHost(t)
	defer h.sh("hostname", h.sh("hostname"))
	claims, _ := h.pair(schedule)
	for i, c := range claims {
		c.makeDue()
		run, content := h.beginRead(c)
		if i == 0 {
			h.tarn("pool drain p")
			h.sh("zpool", "export", h.pool.Name)
		} else {
			h.daemon.Kill()
			realhost.Unmounting(h, "zpool", "export", h.pool.Name)
		}
		h.wantError(run.wait(), []string{"drain", "daemon"}[i])
		h.takeOver("host-" + c.name)
		c.awaitScheduled(2)
		h.wantClean()
		h.backup("run", 2)
		c.wantBackup(content)
	}
}

func TestKeys(t *testing.T) {
	h := newProxiedHost(t, "", "kms")
	for _, kind := range []string{"nfs", "block"} {
		c := h.create(kind, kind, 2*mib, "encryption=on", "relock=onUnpublish")
		backUpLocked := func() bool {
			c.wantProperty("keystatus", "unavailable")
			defer c.wantProperty("keystatus", "unavailable")
			return h.backup("run shop/"+kind, 1)[0].Unchanged
		}
		backUpLocked()
		if !backUpLocked() {
			t.Errorf("the idle, locked volume %s was read", c.id)
		}
		c.publish()
		run, content := h.beginRead(c)
		h.stopPods()
		h.tarn("keys rekey " + c.id)
		check(t, run.finish())
		c.wantProperty("keystatus", "unavailable")

		trial := c.from(h.backup("restore --as trial/ shop/"+kind, 1)[0])
		patiently.Until(t, "the copy is locked", func() bool { return trial.property("keystatus") == "unavailable" })
		trial.publish()
		h.wantContent(trial.path(), content)
		h.stopPods()
		h.tarn("keys verify")
		trial.remove()
	}
	h.wantClean()
}

func TestRecursiveSnapshots(t *testing.T) {
	h := newProxiedHost(t, "")
	claims, _ := h.pair()
	for _, c := range claims {
		run, content := h.beginRead(c)
		h.sh("zfs", "snapshot", "-r", h.pool.Name+"@reading-"+c.name)
		check(t, run.finish())
		if !h.backup("run shop/"+c.name, 1)[0].Unchanged {
			t.Errorf("a foreign snapshot counts as a change of %s", c.id)
		}
		restore := h.begin("restore --as trial/ shop/" + c.name)
		h.sh("zfs", "snapshot", "-r", h.pool.Name+"@restoring-"+c.name)
		h.tarn("orphans --remove --yes")
		check(t, restore.finish())
		c.wantBackup(content)
		h.wantText(h.datasets(), c.dataset()+"@reading-"+c.name)
	}
	h.wantClean()
}

// leaveFree reserves the rest of the pool for a new filesystem, and returns its name.
func (h *host) leaveFree(bytes int64) string {
	ballast := h.pool.Name + "/ballast"
	h.sh("zpool", "sync", h.pool.Name)
	h.sh("zfs", "create", "-o", fmt.Sprint("reservation=", h.number("available", h.pool.Name)-bytes), ballast)
	return ballast
}

func TestThick(t *testing.T) {
	h := newHost(t, newStore(t).serveS3())
	claims, _ := h.pair("thin=false")
	for _, c := range claims {
		reserved := c.property("refreservation")
		c.wantProperty("used", reserved)
		trial := c.from(h.backup("restore --as trial/ shop/"+c.name, 1)[0])
		trial.wantProperty("refreservation", reserved)
		trial.remove()
	}

	// The pool has no room to reserve this data again.
	files := claims[0]
	check(t, writeAt(files.path()+"/large", 0, random(6*mib)))
	image, ballast := claims[1].change(), h.leaveFree(4*mib)
	h.refuses("backup run", "shop/data.*no room")
	h.refuses("backup restore shop/data --as trial/", "space")
	h.wantClean()
	h.sh("zfs", "destroy", ballast)
	claims[1].wantBackup(image)
}

func TestFullPool(t *testing.T) {
	h := newHost(t, newStore(t).serveS3())
	claims, contents := h.pair()
	check(t, writeAt(claims[0].path()+"/large", 0, random(4*mib)))
	large := h.create("large", "block", 8*mib)
	check(t, writeAt(large.path(), 0, random(6*mib)))
	h.backup("run", 3)
	for i, c := range claims {
		contents[i] = c.change()
		h.sh("zfs", "snapshot", c.dataset()+"@nightly")
		c.change()
	}
	ballast := h.leaveFree(2 * mib)
	h.refuses("backup restore shop/large --as trial/", "it needs 6.*free up space")
	h.refuses("backup restore shop/data --as refused/", "space") // a repetition with the same name would keep this backup
	h.wantClean()
	// Deferred frees soon give a filled pool some room again. A larger slop space keeps it full.
	const slop = "/sys/module/zfs/parameters/spa_slop_shift"
	check(t, os.WriteFile(slop, []byte("4"), 0))
	defer func() { check(t, os.WriteFile(slop, []byte("5"), 0)) }()
	h.refuses("backup run shop/data", "no room.*was read instead")
	h.refuses("backup run shop/db", "no room")
	h.backup("run shop/large", 1)
	h.sh("zfs", "destroy", ballast)
	claims[0].wantBackup(contents[0])
	h.backup("run --namespace shop", 3)
	h.wantClean()
}

// A reconcile must neither sweep nor lock the datasets that are in use.
func TestReconcile(t *testing.T) {
	h := newProxiedHost(t, "", "kms")
	h.daemon.Args = append(h.daemon.Args, "--reconcile-interval", "10s")
	h.restart()
	disk := h.create("db", "block", 2*mib, "encryption=on", "relock=onUnpublish")
	h.backup("run", 1)
	disk.publish()
	image := disk.change()
	h.stopPods()
	for _, command := range []string{"run", "restore shop/db --as trial/"} {
		p := h.begin(command)
		logged := len(h.daemon.Log())
		patiently.Until(t, "two reconciles", func() bool { return strings.Count(h.daemon.Log()[logged:], "reconcile ended") >= 2 })
		check(t, p.finish())
	}
	trial := disk.from(h.backup("restore shop/db --as trial/", 1)[0])
	trial.publish()
	h.wantContent(trial.path(), image)
}

// Without systemd, a host's mounts can be private. An unmount then does not reach restic's namespace.
func TestPrivateMounts(t *testing.T) {
	h := newProxiedHost(t, "")
	h.sh("mount", "--make-rprivate", "/")
	files, bystander := h.create("data", "nfs", 8*mib), h.create("bystander", "nfs", 8*mib, "backup=none", "backups=none")
	run, _ := h.beginRead(files)
	bystander.remove()
	if left := h.datasets(); strings.Contains(left, "bystander") || strings.Contains(left, ".tombstones/") {
		t.Errorf("the deleted volume remains:\n%s", left)
	}
	check(t, run.finish())
}
