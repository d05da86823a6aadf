//go:build guest && long

package backup

import (
	"bytes"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
)

// crowdedHost has a small pool, in which a pod keeps writing to ext4.
type crowdedHost struct {
	*proxiedHost
	pod string
}

// newCrowdedHost returns a pool of about 110 MiB, of which jobs must leave 5%.
func newCrowdedHost(t *testing.T, kms ...string) *crowdedHost {
	h := &crowdedHost{proxiedHost: newProxiedHost(t, "", kms...)}
	h.daemon.Kill()
	check(t, h.pool.Down(t.Context()))
	h.sh("../../hack/zpool/up", h.pool.Name, h.pool.Dir, "256M")
	h.restart()
	h.pod = h.create("neighbour", "ext4", 32*mib, withoutBackups()...).startPod()
	return h
}

// besidePod calls work while the pod writes, and checks that the pool has kept most of its floor all the time.
func (h *crowdedHost) besidePod(what string, work func()) {
	h.Helper()
	var least int64 = 1 << 62
	var isDone atomic.Bool
	var failure error
	var pod sync.WaitGroup
	pod.Go(func() {
		for tick := time.Tick(time.Second); failure == nil && !isDone.Load(); <-tick {
			failure = writeAt(h.pod+"/journal", 0, random(4096))
		}
	})
	pod.Go(func() {
		for tick := time.Tick(200 * time.Millisecond); !isDone.Load(); <-tick {
			least = min(least, freeBytes(filepath.Join(h.pool.Dir, h.pool.Parent())))
		}
	})
	func() {
		defer pod.Wait()
		defer isDone.Store(true)
		work()
	}()
	h.Logf("%s: at least %d KiB were free", what, least>>10)
	if check(h, failure, writeAt(h.pod+"/journal", 0, random(64<<10))); least < 2*mib {
		h.Errorf("%s has left only %d bytes", what, least)
	}
	h.wantClean()
	if quota := h.number("quota", h.pool.Parent()+"/.incoming"); quota != 0 {
		h.Errorf("%s has left the quota %d", what, quota)
	}
}

// freeBytes returns zero after an error.
func freeBytes(dir string) int64 {
	var s unix.Statfs_t
	if unix.Statfs(dir, &s) != nil {
		return 0
	}
	return int64(s.Bavail) * s.Bsize
}

func TestRoomForRestores(t *testing.T) {
	h := newCrowdedHost(t, "main")
	known := h.create("known", "nfs", 32*mib, "zfs.compression=off")
	filler := bytes.Repeat([]byte("data"), 6*mib)
	check(t, writeAt(known.file(), 0, filler), writeAt(known.file()+"-small", 0, []byte("orders")))
	// These volumes are small only because of a former compression, so their backups understate their sizes.
	files, disk := h.create("files", "nfs", 32*mib, "zfs.compression=lz4"), h.create("disk", "block", 32*mib, "zfs.compression=zstd", "encryption=on")
	for _, c := range []*claim{files, disk} {
		check(t, writeAt(c.file(), 0, filler))
		h.sh("zpool", "sync", h.pool.Name)
		h.sh("zfs", "set", "compression=off", c.dataset())
	}
	thin := h.create("thin", "block", 64*mib)
	check(t, writeAt(thin.file(), 0, []byte("orders")))
	h.backup("run --namespace shop", 4)
	ballast := h.leaveFree(15 * mib)

	h.besidePod("a refusal", func() {
		h.refuses("backup restore shop/known --as trial/ --dry-run", "it needs 24.*can spare only")
		h.refuses("backup restore shop/known --as trial/", "it needs 24.*can spare only")
		_, err := h.controller().CreateVolume(h.deadline(), &csi.CreateVolumeRequest{
			Name: "copy", Parameters: map[string]string{"protocol": "nfs", "cloneMode": "full", "zfs.compression": "off"},
			VolumeCapabilities: []*csi.VolumeCapability{known.capability()}, VolumeContentSource: known.source(),
		})
		h.wantError(err, "ResourceExhausted.*it needs 24")
	})
	for _, c := range []*claim{files, disk} {
		h.besidePod("the restore of "+c.name, func() {
			h.refuses("backup restore --as trial/ shop/"+c.name, "it was stopped after")
			h.refuses("backup restore --as trial/ shop/"+c.name, "an earlier attempt")
		})
	}
	h.besidePod("single files", func() {
		dir := filepath.Join(h.pool.Dir, h.pool.Name, "restored")
		h.sh("zfs", "set", "compression=off", h.pool.Name)
		h.refuses("backup restore shop/known --path file --to "+dir, "it needs 24.*outside the ZFS pool")
		if _, err := os.Stat(dir); !os.IsNotExist(err) {
			t.Errorf("the directory remains: %v", err)
		}
		h.backup("restore shop/known --path file-small --to "+dir, 1)
		h.wantText(h.sh("cat", dir+"/file-small"), "orders")
	})
	h.besidePod("a thin disk", func() { thin.wantBackup(h.content(thin.path())) })
	h.sh("zfs", "destroy", ballast)
	disk.wantBackup(h.content(disk.path()))
}

func TestRoomForCopies(t *testing.T) {
	h := newCrowdedHost(t)
	claims := []*claim{h.create("files", "nfs", 32*mib, withoutBackups()...), h.create("disk", "block", 32*mib, withoutBackups()...)}
	for _, c := range claims {
		check(t, writeAt(c.file(), 0, random(18*mib)))
	}
	h.leaveFree(15 * mib)
	for _, c := range claims {
		h.besidePod("the copy of "+c.name, func() {
			for _, want := range []string{"it was stopped after", "an earlier attempt"} {
				// The copy starts, because another compression could make it fit.
				_, err := h.controller().CreateVolume(h.deadline(), &csi.CreateVolumeRequest{
					Name: "copy-" + c.name, Parameters: map[string]string{"cloneMode": "full", "zfs.compression": "zle"},
					VolumeCapabilities: []*csi.VolumeCapability{c.capability()}, VolumeContentSource: c.source(),
				})
				h.wantError(err, "ResourceExhausted.*"+want)
			}
		})
	}
}

func TestRoomForASlowBackup(t *testing.T) {
	h := newCrowdedHost(t)
	c := h.create("data", "nfs", 32*mib)
	check(t, writeAt(c.file(), 0, random(14*mib)))
	h.leaveFree(15 * mib)
	run := h.begin("run shop/data")
	h.besidePod("the snapshot", func() {
		// Without the snapshot, these writes take no space.
		for offset := int64(0); offset < 11*mib; offset += mib {
			check(t, writeAt(c.file(), offset, random(mib)))
			h.sh("zpool", "sync", h.pool.Name)
		}
		h.wantError(run.wait(), "its snapshot holds")
	})
	h.backup("run shop/data", 1)
}

func TestRoomOnAnEmptyPool(t *testing.T) {
	h := newHost(t, newStore(t))
	c := h.create("data", "nfs", 32*mib, "zfs.compression=off")
	check(t, writeAt(c.file(), 0, bytes.Repeat([]byte("data"), 3*mib)))
	content := h.content(c.path())
	h.backup("run shop/data", 1)
	h.destroy()

	empty := newHost(t, h.target)
	empty.sh("zfs", "set", "quota=12800K", empty.pool.Parent())
	empty.wantContent(c.on(empty).from(empty.backup("restore --all", 1)[0]).path(), content)
}
