package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/poll"
)

func (h *routedHost) backUp() {
	h.T.Helper()
	if r, err := h.backups.BackUp(h.T.Context(), backup.Scope{}, func(admin.Progress) {}); err != nil || len(r.Failures) > 0 {
		h.T.Fatal(err, r.Failures)
	}
}

// hostsWithBackups gives host-a the claim shop/web, and host-b a second claim.
func hostsWithBackups(t *testing.T, sharesRepository bool, second string) (s routerSite, a, b *routedHost) {
	s, a, b = twoRoutedHosts(t, sharesRepository)
	a.create("one", "web", "backup", "offsite")
	b.create("two", second, "backup", "offsite")
	s.prints("backup run", "a/one", "b/two")
	return s, a, b
}

func eachRepositoryLayout(t *testing.T, test func(t *testing.T, isShared bool)) {
	t.Run("shared", func(t *testing.T) { test(t, true) })
	t.Run("separate", func(t *testing.T) { test(t, false) })
}

func TestARouterDividesBackupCommands(t *testing.T) {
	eachRepositoryLayout(t, func(t *testing.T, isShared bool) {
		s, a, b := hostsWithBackups(t, isShared, "data")
		if out := s.prints("backup list", `(?s)shop/data.*shop/web`); strings.Count(out, "complete") != 2 {
			t.Errorf("want each backup once:\n%s", out)
		}
		s.prints("backup init", "ready")
		s.prints("backup run shop/data", "b/two", "!a/one")
		s.prints("backup verify shop/data shop/web", "b/two", "a/one")
		s.fails("backup list --target attic", "use one of offsite")
		s.fails("backup restore shop/web shop/data --as copy", "2 claims are selected")
		s.fails("backup restore shop/web shop/nothing", "no backup of shop/nothing")
		b.wantText(s.prints("backup restore shop/data --as copy", "!volumeHandle: a/"), "two")
		out := s.prints("backup restore -n shop --as trial/")
		a.wantText(out, "one")
		b.wantText(out, "two")
		s.prints("backup forget shop/data --yes", "removed backups: [12]")
		s.prints("backup list", "a/one", "!b/two")
	})
}

func TestARouterNeverGuessesAmongTheBackupsOfAClaim(t *testing.T) {
	eachRepositoryLayout(t, func(t *testing.T, isShared bool) {
		s, a, b := hostsWithBackups(t, isShared, "web")
		for _, line := range []string{"backup restore shop/web --as copy", "backup forget shop/web --yes"} {
			s.fails(line, "several volumes have backups", a.uuid("one"), b.uuid("two"), "!volumeHandle|removed")
		}
		b.wantText(s.prints("backup restore --as copy "+b.uuid("two")), "two")
	})
}

func TestAnUnreadRepositoryMayHaveTheClaimsBackups(t *testing.T) {
	s, a, b := hostsWithBackups(t, false, "web")
	b.repository.Fail("list", errors.New("the bucket is gone"))
	s.fails("backup restore shop/web --as copy", "the bucket is gone", "pass --host", "!volumeHandle")
	s.fails("backup forget shop/web --yes", "pass "+a.uuid("one"), "!removed")
	a.wantText(s.prints("backup restore shop/web --as copy --host host-a"), "one")
}

func TestARouterRestoresTheVolumesOfALostHost(t *testing.T) {
	s, a, b := hostsWithBackups(t, true, "data")
	a.machine.Stop()
	s.fails("backup restore shop/web", "pass --to-pool", "!volumeHandle")
	b.wantText(s.prints("backup restore shop/web --to-pool b", "warning: .*does not answer"), "one")
	s.fails("backup restore --all --to-pool b --dry-run", "may have further backups")
}

func TestAHostRestoresOnlyWhatItCanRead(t *testing.T) {
	s, _, _ := hostsWithBackups(t, false, "data")
	s.fails("backup restore shop/web --as copy --to-pool b", "only host host-a offers its last backup")
}

func TestARouterWithoutTargets(t *testing.T) {
	s := newRouterSite(t)
	h := s.add("a", repository{}, "")
	s.fails("backup list", "no storage host has a backup target")
	h.machine.Stop()
	s.fails("backup list", "does not answer", "!has a backup target")
}

func TestNoPathOfAHostCrossesTheLink(t *testing.T) {
	s, a, _ := hostsWithBackups(t, false, "data")
	dir := filepath.Join(t.TempDir(), "files")
	s.fails("backup restore shop/web --path file --to "+dir, "^--to names a directory of the storage host")

	conn, err := link.Dial(a.machine.CallAddress, s.Certificate(certs.Router).Client(a.machine.Address))
	rig.Must(t, err)
	defer conn.Close()
	_, err = api.RestoreBackups.CallOver(t.Context(), link.Commands(conn), api.RestoreRequest{RestoreRequest: backup.RestoreRequest{To: dir, Paths: []string{"file"}}}, nil)
	rig.WantKind(t, err, fault.Invalid, "--to")
	if _, err := os.Stat(dir); err == nil {
		t.Error("the host has created", dir)
	}
}

func TestARouterWithoutTheCAGetsNoNewAccessToBackups(t *testing.T) {
	s, shared := newRouterSite(t), newRepository()
	own, other := s.add("a", shared, "staging"), newRouterSite(t).add("a", shared, "production")
	own.create("one", "web", "backup", "offsite")
	other.create("secret", "data", "backup", "offsite")
	own.backUp()
	other.backUp()
	byUUID := "backup restore --as copy " + other.uuid("secret")

	own.distrustsRouter.Store(true)
	s.fails("backup forget shop/web --yes", "only a router that holds the CA may remove backups")
	s.fails("backup list --installation all", "only a router that holds the CA", "!secret")
	s.fails(byUUID, "no backup")
	own.wantText(s.prints("backup restore shop/web --as mine"), "one")

	own.distrustsRouter.Store(false)
	own.wantText(s.prints(byUUID), "secret")
}

// interruptRestore ends a command during its download. The download waits for resume, and then sends its error to ended.
func (s routerSite) interruptRestore(h *routedHost, line string) (resume func(), ended <-chan error) {
	ctx, interrupt := context.WithCancel(s.t.Context())
	defer interrupt()
	resumed, result := make(chan struct{}), make(chan error, 1)
	h.repository.During("restore", func(ctx context.Context) error {
		interrupt()
		select {
		case <-resumed:
		case <-ctx.Done():
		}
		result <- ctx.Err()
		return ctx.Err()
	})
	// The host can notice the end first, and its error arrives as text.
	if out, err := s.try(ctx, line); err == nil || !strings.Contains(err.Error(), context.Canceled.Error()) {
		s.t.Fatalf("want an interruption:\n%s", out)
	}
	return func() { close(resumed) }, result
}

func TestADetachedRestoreOutlastsItsCommand(t *testing.T) {
	s, a, _ := hostsWithBackups(t, false, "data")
	resume, _ := s.interruptRestore(a, "backup restore shop/web --as copy --detach")
	s.fails("status", "tarn backup restore shop/web --as=copy --detach +host-a +shop/web: ") // no router's daemon runs
	resume()
	a.wantText(s.prints("backup restore --detach --storage-class nfs --as=copy shop/web -n shop", "the restore that began at", "!already exists"), "one")
	if n, left := a.repository.Count("restore"), a.restores.List(); n != 1 || len(left) > 0 {
		t.Errorf("%d downloads, and the restores %v remain", n, left)
	}
}

func TestCancelEndsOnlyItsOwnRestore(t *testing.T) {
	s, a, _ := hostsWithBackups(t, false, "data")
	_, ended := s.interruptRestore(a, "backup restore shop/web --as copy --detach")
	s.fails("backup restore shop/web --as other --cancel", "no such restore")
	if len(ended) > 0 {
		t.Fatal("the restore has ended:", <-ended)
	}
	s.prints("backup restore shop/web --as copy --cancel", "canceled")
	if datasets := strings.Join(a.Datasets(), " "); len(ended) == 0 || strings.Contains(datasets, "restored") || strings.Contains(datasets, ".incoming/") {
		t.Error("the restore is still running, or has left a dataset:", datasets)
	}
}

func TestAPlainRestoreEndsWithItsCommand(t *testing.T) {
	s, a, _ := hostsWithBackups(t, false, "data")
	_, ended := s.interruptRestore(a, "backup restore shop/web --as copy")
	poll.Until(t, "the download has ended", func() bool { return len(ended) > 0 })
}

func (h *routedHost) awaitRestore() {
	poll.Until(h.T, "the restore has ended", func() bool {
		list := h.restores.List()
		return len(list) == 1 && !list[0].Ended.IsZero()
	})
}

func TestAResumedRestoreKeepsItsBackups(t *testing.T) {
	const line = "backup restore -n shop --as trial/ --detach"
	s, a, b := hostsWithBackups(t, false, "data")
	planned := s.prints(line + " --dry-run --json")
	began, resume := b.repository.Stall("restore")
	ctx, interrupt := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		_, err := s.try(ctx, line)
		ended <- err
	}()
	poll.Until(t, "the download has begun", began)
	a.awaitRestore()
	if interrupt(); <-ended == nil {
		t.Fatal("the command was not interrupted")
	}
	resume()
	a.WriteData("one", "nfs", "ruined")
	s.prints("backup run shop/web")
	if again := s.prints(line + " --dry-run --json"); again != planned {
		t.Errorf("the dry run has changed from\n%s\nto\n%s", planned, again)
	}
	a.wantText(s.prints(line), "one")
	a.wantText(s.prints(line), "ruined")
}

func TestAResultEndsWithItsVolume(t *testing.T) {
	const line = "backup restore shop/web --as copy --detach"
	s, a, _ := hostsWithBackups(t, false, "data")
	resume, _ := s.interruptRestore(a, line)
	resume()
	a.awaitRestore()
	id, err := a.Pools().FindVolume(t.Context(), "shop/copy")
	rig.Must(t, errors.Join(err, a.Delete(t.Context(), id)))
	s.fails(line, "its volume is gone")
	a.wantText(s.prints(line), "one")
}

func TestForgetWaitsForARestoreOnAnyHost(t *testing.T) {
	s, _, b := hostsWithBackups(t, false, "data")
	s.interruptRestore(b, "backup restore shop/data --as copy --detach")
	s.fails("backup forget shop/web --yes --host host-a", "a restore is reading target offsite on host host-b")
}

func TestARestoreWarnsOfAClaimOnAnotherHost(t *testing.T) {
	s, a, b := hostsWithBackups(t, true, "data")
	rig.Must(t, a.Delete(t.Context(), "a/one"))
	b.create("empty", "web")
	s.prints("backup restore shop/web", "claim shop/web also has the volume b/empty")
}

func TestAResultEndsWithTheUseOfItsCopy(t *testing.T) {
	const line = "backup restore shop/web --as copy --detach"
	s, a, _ := hostsWithBackups(t, false, "data")
	resume, _ := s.interruptRestore(a, line)
	resume()
	a.awaitRestore()
	id, err := a.Pools().FindVolume(t.Context(), "shop/copy")
	rig.Must(t, err)
	v, err := a.Get(t.Context(), id)
	rig.Must(t, err)
	a.MustPublish(rig.To(v, rig.NodeA))
	s.fails(line, "was used")
}

func TestARestoreIsFoundFromAnotherZoneAndBesideNewVolumes(t *testing.T) {
	const line = "backup restore shop/web --as copy --detach --at "
	s, a, b := hostsWithBackups(t, false, "data")
	resume, _ := s.interruptRestore(a, line+"2099-01-01T12:00Z")
	resume()
	b.create("recreated", "web", "backup", "offsite")
	b.backUp()
	s.prints(line+"2099-01-01T21:00+09:00 --dry-run", "a/one")
	a.wantText(s.prints(line+"2099-01-01T21:00+09:00"), "one")
}

func TestARouterSalvages(t *testing.T) {
	s, a, _ := hostsWithBackups(t, false, "data")
	a.repository.Rotten["one"] = true
	s.fails("backup restore shop/web --as copy", "tarn backup verify", "!volumeHandle")
	s.fails("backup restore shop/web --as copy --salvage", "volumeHandle: a/", `without /data \(lost in the repository\)`)
	s.fails("backup restore shop/web --replace --salvage", "cannot combine --salvage with --replace")
}
