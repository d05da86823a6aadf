//go:build guest && long

package backup

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	schedule = "snapshots=yearly=5"
	// longAgo is the scheduled snapshot of an earlier period.
	longAgo = "@tarn-auto.2001-01-01T00:00:00Z"
)

// scheduled returns the volume's scheduled snapshots, also if it is in the trash.
func (c *claim) scheduled() []string {
	return regexp.MustCompile(`.*/pvc-`+c.name+`(\..*)?@tarn-auto\..*`).FindAllString(c.datasets(), -1)
}

func (c *claim) awaitScheduled(count int) {
	c.Helper()
	patiently.Until(c, "the scheduled snapshots of "+c.name, func() bool { return len(c.scheduled()) == count })
}

func (c *claim) wantScheduled(count int) {
	c.Helper()
	if got := c.scheduled(); len(got) != count {
		c.Fatalf("%s has the scheduled snapshots %q, want %d", c.name, got, count)
	}
}

// makeDue backdates the volume's first snapshot, and changes the volume. Only a new daemon notices that.
func (c *claim) makeDue() {
	c.Helper()
	c.awaitScheduled(1)
	c.sh("zfs", "rename", c.scheduled()[0], c.dataset()+longAgo)
	c.change()
	c.sh("zpool", "sync", c.pool.Name)
}

func withoutBackups(parameters ...string) []string {
	return append(parameters, "backup=none", "backups=none")
}

// A pass takes all snapshots at once, so the snapshot of one volume proves that the others were omitted.
func TestScheduleOfTrashAndClones(t *testing.T) {
	h := newHost(t, newStore(t))
	deleted := h.create("deleted", "nfs", 8*mib, withoutBackups(schedule, "keepDeleted=1d")...)
	origin := h.create("origin", "block", 2*mib, withoutBackups(schedule)...)
	plain := h.createFrom(origin.source(), "plain", "block", 2*mib, withoutBackups()...)
	short := h.createFrom(origin.source(), "short", "block", 2*mib, withoutBackups("snapshots=yearly=1")...)
	h.restart()
	for _, c := range []*claim{deleted, origin, short} {
		c.makeDue()
	}
	deleted.remove()
	h.daemon.Args = append(h.daemon.Args, "--reconcile-interval", "10s")
	h.restart()
	origin.awaitScheduled(2)
	patiently.Until(t, "the expiry", func() bool { return !slices.Contains(short.scheduled(), short.dataset()+longAgo) })
	short.wantScheduled(1)
	plain.wantScheduled(0)
	deleted.wantScheduled(1)
	h.tarn("trash restore shop/deleted")
	deleted.awaitScheduled(2)
}

// The pool has room for the thick volume's snapshot only within its headroom, or after an eviction.
func TestScheduleAtTheHeadroom(t *testing.T) {
	h := newHost(t, newStore(t))
	thin, thick := h.create("thin", "nfs", 8*mib, withoutBackups()...), h.create("thick", "nfs", 100*mib, withoutBackups("thin=false")...)
	deleted := h.create("deleted", "nfs", 16*mib, withoutBackups("keepDeleted=1d")...)
	check(t, writeAt(thick.path()+"/large", 0, random(8*mib)), writeAt(deleted.path()+"/large", 0, random(8*mib)))
	deleted.remove()
	ballast := h.leaveFree(17 * mib)
	h.tarn("protect --namespace shop --snapshots yearly=5 --yes")
	thin.awaitScheduled(1)
	h.awaitLog(`cannot follow the snapshot schedule.*free up space.*` + thick.id)
	thick.wantScheduled(0)
	h.wantText(h.tarn("trash list"), deleted.id)

	h.sh("zfs", "destroy", ballast)
	h.restart()
	thick.awaitScheduled(1)
	if used := h.number("used", thick.dataset()); used < 108*mib {
		t.Errorf("the thick volume uses %d bytes, which do not cover its size and its snapshot", used)
	}

	// Without any headroom, a thin volume stops too.
	thin.makeDue()
	h.tarn("trash empty --yes")
	h.leaveFree(2 * mib)
	h.daemon.Args = append(h.daemon.Args, "--http-address", "9805")
	h.restart()
	patiently.Until(t, "the alert", func() bool {
		return regexp.MustCompile(`tarn_problems.*ScheduleFailed.* 1\n`).MatchString(h.sh("busybox", "wget", "-qO-", "http://127.0.0.1:9805/metrics"))
	})
	thin.wantScheduled(1)
}

func (h *host) awaitLog(pattern string) {
	h.Helper()
	patiently.Until(h, pattern, func() bool { return regexp.MustCompile(pattern).MatchString(h.daemon.Log()) })
}

// Neither a reader, nor its bookmark, nor scheduled snapshots prevent an eviction.
func TestEviction(t *testing.T) {
	h := newProxiedHost(t, "")
	h.create("reserved", "nfs", 100*mib, withoutBackups("thin=false")...) // makes the headroom exceed 10 MiB
	for _, kind := range []string{"nfs", "block"} {
		c, other := h.create(kind, kind, 8*mib, schedule, "keepDeleted=1d", "zfs.compression=off"), h.create(kind+"-other", kind, 2*mib)
		check(t, writeAt(c.file(), 0, slices.Repeat([]byte{1}, 6*mib)))
		saved := c.change()
		h.rows("run")
		c.awaitScheduled(1)
		c.change()
		content := other.change()
		// The smaller volume is read first, while the run's snapshot of the larger one waits.
		run := h.begin("run --namespace shop")
		c.remove()
		h.wantText(h.tarn("trash list"), c.id)
		ballast := h.leaveFree(8 * mib)
		patiently.Until(t, "the eviction", func() bool { return !strings.Contains(h.datasets(), "/pvc-"+kind+".") })
		h.sh("zfs", "destroy", ballast)
		h.wantError(run.finish(), "shop/"+kind+": .*deleted")
		other.wantBackup(content)
		c.wantBackup(saved)
		h.tarn("trash empty --yes") // the restored copy would be evicted first

		// This volume is being read itself, and a claim needs its space.
		c = h.create(kind+"-read", kind, 32*mib, "keepDeleted=1d", "zfs.compression=off")
		h.rows("run")
		check(t, writeAt(c.file(), 0, slices.Repeat([]byte{1}, 16*mib)))
		run, _ = h.beginRead(c)
		ballast = h.leaveFree(20 * mib)
		c.remove()
		h.wantText(h.tarn("trash list"), c.id)
		h.create("needy", "nfs", 28*mib, withoutBackups("thin=false")...).remove()
		h.wantError(run.wait(), "deletion")
		h.sh("zfs", "destroy", ballast)
	}
	h.wantClean()
}
