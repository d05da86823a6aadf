//go:build guest && long

package backup

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// changeLittle writes too little for the proxy to hold it, and returns the volume's content.
func (c *claim) changeLittle() string {
	c.Helper()
	check(c, writeAt(c.file(), 0, random(1000)))
	return c.content(c.path())
}

func TestSlowUploadDelaysNoOtherVolume(t *testing.T) {
	h := newProxiedHost(t, "bandwidthBytes: 1Mi")
	early, large := h.create("early", "nfs", 8*mib), h.create("large", "block", 2*mib)
	early.changeLittle()
	large.change()
	run := h.begin("run")
	patiently.Until(t, "the receipt of the finished volume", func() bool { return len(h.rows("list shop/early")) > 0 })

	content := early.changeLittle()
	h.backup("run shop/early", 1)
	early.wantBackup(content)
	h.create("scheduled", "nfs", 8*mib, "csi.storage.k8s.io/pvc/namespace=wiki").changeLittle()
	h.tarn("protect wiki/scheduled --backups daily=1 --yes") // lists the volumes for the schedule
	patiently.Until(t, "the scheduled backup", func() bool { return len(h.rows("list wiki/scheduled")) > 0 })
	check(t, run.finish())
	large.wantBackup(h.content(large.path()))

	run, _ = h.beginRead(large)
	h.tarn("protect shop/large --backup none")
	h.wantError(run.wait(), "a change of its backup target")
	h.wantClean()
}

// moveClock changes the guest's time until the test ends.
func moveClock(t *testing.T, by time.Duration) {
	move := func(by time.Duration) {
		check(t, unix.Settimeofday(new(unix.NsecToTimeval(time.Now().Add(by).UnixNano()))))
	}
	move(by)
	t.Cleanup(func() { move(-by) })
}

func TestUnfinishedUploadOutlastsThePrune(t *testing.T) {
	h := newProxiedHost(t, "")
	h.create("old", "nfs", 8*mib).changeLittle()
	h.rows("run")
	large := h.create("large", "nfs", 8*mib)
	content := large.change()
	h.daemon.Kill()
	moveClock(t, time.Hour) // a new repository gets no upkeep

	// restic dies after it has saved its data and its index, but before its snapshot.
	var uploads atomic.Int32
	var isHeld atomic.Bool
	h.held.Store(&hold{func(r *http.Request, isLarge bool) bool {
		if r.Method == http.MethodPut && isLarge {
			uploads.Add(1)
		}
		return r.Method == http.MethodPut && strings.Contains(r.URL.Path, "/snapshots/") && uploads.Load() > 0 && !isHeld.Swap(true)
	}, func() {}, nil})
	h.restart()
	patiently.Until(t, "the end of the upload", isHeld.Load)
	check(t, unix.Kill(h.resticOf("run"), unix.SIGKILL))
	patiently.Until(t, "the weekly verification", func() bool { return strings.Contains(h.daemon.Log(), "postponing the prune") })
	h.wantText(h.tarn("backup forget --expired --yes --json"), "an upload is unfinished", large.dataset())

	before := uploads.Load()
	h.restart()
	h.backup("run shop/large", 1)
	if again := uploads.Load() - before; again > 0 {
		t.Errorf("%d packs were uploaded again", again)
	}
	large.wantBackup(content)
	if out := h.tarn("backup forget --expired --yes --json"); strings.Contains(out, "unfinished") {
		t.Errorf("the prune still waits: %s", out)
	}
}

// neighbor starts a second daemon with its own pool and the same target.
func (h *host) neighbor() *host {
	dir, err := os.MkdirTemp("", "tank")
	check(h, err)
	other := hostAt(h.T, dir, h.target)
	check(h, other.pool.Up(h.Context()))
	h.Cleanup(other.destroy)
	other.daemon.Args = append(other.daemon.Args, "--instance", "neighbor")
	other.restart()
	return other
}

func TestHostsShareARepository(t *testing.T) {
	h := newProxiedHost(t, "bandwidthBytes: 1Mi")
	old, own := h.create("old", "nfs", 8*mib), h.create("own", "nfs", 8*mib)
	old.change()
	h.backup("run", 2)
	other := h.neighbor()
	foreign := other.create("foreign", "nfs", 8*mib)

	verification := h.begin("verify")
	for _, c := range []*claim{own, foreign} {
		c.changeLittle()
		c.backup("run shop/"+c.name, 1)
	}
	check(t, verification.finish())

	old.remove()
	prune, content, ended := h.begin("forget shop/old --yes"), foreign.changeLittle(), make(chan error, 1)
	waiting := h.held.Load()
	var lockListings atomic.Int32
	h.held.Store(&hold{func(r *http.Request, isLarge bool) bool {
		if strings.Contains(r.URL.RawQuery, "locks") {
			lockListings.Add(1)
		}
		return waiting.applies(r, isLarge)
	}, waiting.reach, waiting.released})
	go func() {
		_, err := other.try("backup run shop/foreign")
		ended <- err
	}()
	patiently.Until(t, "the other host retries", func() bool { return lockListings.Load() > 6 || len(ended) > 0 })
	check(t, prune.finish(), <-ended)
	foreign.wantBackup(content)
}

func TestScheduleNamesTheSnapshotsThatHoldTheSpace(t *testing.T) {
	h := newHost(t, newStore(t))
	c := h.create("data", "nfs", 64*mib, withoutBackups("snapshots=yearly=2", "zfs.compression=off")...)
	check(t, writeAt(c.path()+"/large", 0, make([]byte, 24*mib)))
	h.restart()
	c.makeDue()
	check(t, os.Remove(c.path()+"/large"))
	h.leaveFree(2 * mib)
	h.restart()
	advice := regexp.MustCompile(fmt.Sprintf("the snapshots of %s hold 24.*`zfs (destroy [^`]*)`", c.dataset()))
	h.awaitLog(advice.String())
	h.sh("zfs", strings.Fields(strings.ReplaceAll(advice.FindStringSubmatch(h.daemon.Log())[1], "'", ""))...)
	h.sh("zpool", "wait", "-t", "free", h.pool.Name)
	h.sh("zpool", "sync", h.pool.Name)
	c.wantScheduled(0)
	h.restart()
	c.awaitScheduled(1)
}
