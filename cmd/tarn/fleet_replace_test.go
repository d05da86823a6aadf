package main

import (
	"context"
	"regexp"
	"sync"
	"testing"

	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// damagedHosts has the claims of hostsWithBackups, whose text has become "bad" since.
func damagedHosts(t *testing.T) (s routerSite, a, b *routedHost) {
	s, a, b = hostsWithBackups(t, true, "data")
	a.WriteData("one", volume.NFS, "bad")
	b.WriteData("two", volume.NFS, "bad")
	return s, a, b
}

func TestARouterReplacesANamespaceOnlyOnceAllHostsAreReady(t *testing.T) {
	s, a, b := damagedHosts(t)
	a.create("cache", "cache")
	b.MustPublish(rig.To(volume.Volume{ID: "b/two"}, rig.NodeA))
	const line = "backup restore -n shop --replace "
	s.fails(line, "shop/web gets its backup", "shop/cache stays", "use --yes")
	digest := regexp.MustCompile(`[0-9a-f]{32}`).FindString(s.prints(line + "--dry-run --json"))
	s.fails(line+"--step restore --confirmed 0123", "changed since you confirmed")
	s.fails(line+"--step exchange --confirmed "+digest, "not restored yet")
	s.prints(line + "--step restore --confirmed " + digest)
	s.prints(line+"--step exchange --confirmed "+digest, "!replaced")
	a.WantData("one", volume.NFS, "bad")

	rig.Must(t, b.Unpublish(t.Context(), "b/two", rig.NodeA))
	s.prints(line+"--yes", "which an earlier command has restored", "replaced the data of shop/web", "replaced the data of shop/data")
	a.WantData("one", volume.NFS, "one")
	b.WantData("two", volume.NFS, "two")
	s.prints(line+"--yes", "already has that data", "!replaced")

	s.prints("backup restore shop/data --undo --yes", "gets back the data", "; --undo --from ")
	b.WantData("two", volume.NFS, "bad")
}

func TestAReplacementStartsARoundOfTheStandby(t *testing.T) {
	s, a, _ := damagedHosts(t)
	a.hasStandby.Store(true)
	s.prints("backup restore shop/data --replace --yes", "replaced", "!standby")
	s.prints("backup restore shop/web --replace --yes", "the standby on 192.0.2.11 has the former data until a round ends")
	s.prints("backup restore shop/web --undo --yes", "tarn pool sync a")
	if rounds := a.rounds.Load(); rounds != 2 {
		t.Errorf("%d rounds have started, want 2", rounds)
	}
}

func TestAnInterruptedReplacementOnlyRestores(t *testing.T) {
	s, a, _ := damagedHosts(t)
	resume, _ := s.interruptRestore(a, "backup restore shop/web --replace --yes")
	resume()
	a.awaitRestore()
	rig.Must(t, a.Reconcile(t.Context()))
	a.WantData("one", volume.NFS, "bad")
	s.prints("backup restore shop/web --replace --cancel", "removed copies: 1")
	s.fails("backup restore shop/web --replace --cancel", "no replacement")
}

func TestAReplacementRefusesTheFlagsOfANewVolume(t *testing.T) {
	s, _, _ := damagedHosts(t)
	for flags, refusal := range map[string]string{
		"shop/web --replace --as copy": "cannot combine --as", "--all --replace": "cannot combine --all", "shop/web --undo --at 2d": "cannot combine --at",
		"shop/web --from 0123": "needs --replace", "shop/web --replace --from data": "must be a UUID", "--replace": "nothing is selected",
		"-n shop --replace --from 0123456789abcdef0123456789abcdef": "name one claim",
	} {
		s.fails("backup restore "+flags, refusal)
	}
}

func TestARunningReplacementKeepsItsSelection(t *testing.T) {
	s, a, _ := damagedHosts(t)
	s.interruptRestore(a, "backup restore shop/web --replace --yes --incomplete")
	s.fails("status", "tarn backup restore a/one --replace --incomplete") // no router's daemon runs
	s.fails("backup restore shop/web --replace --dry-run", "is still restoring")
	s.prints("backup restore -n shop --replace --cancel", "canceled the replacement")
}

func TestASkippedClaimStaysSkipped(t *testing.T) {
	s, a, _ := damagedHosts(t)
	const line = "backup restore -n shop --replace --skipped a/one "
	s.prints(line+"--yes", "replaced the data of shop/data", "!replaced the data of shop/web")
	a.WantData("one", volume.NFS, "bad")
}

func TestAFirstBackupAfterTheConfirmationDoesNotChangeThePlan(t *testing.T) {
	s, a, b := damagedHosts(t)
	a.create("cache", "cache")
	b.MustPublish(rig.To(volume.Volume{ID: "b/two"}, rig.NodeA)) // the command waits for this volume
	isRestoring, ended := make(chan struct{}), make(chan error, 1)
	signal := sync.OnceFunc(func() { close(isRestoring) })
	a.repository.During("restore", func(context.Context) error { signal(); return nil })
	go func() {
		_, err := s.try(t.Context(), "backup restore -n shop --replace --yes")
		signal()
		ended <- err
	}()
	<-isRestoring
	rig.Must(t, a.Modify(t.Context(), "a/cache", map[string]string{"backup": "offsite"}))
	s.prints("backup run shop/cache")
	a.WriteData("cache", volume.NFS, "newer")
	rig.Must(t, b.Unpublish(t.Context(), "b/two", rig.NodeA))
	rig.Must(t, <-ended)
	a.WantData("one", volume.NFS, "one")
	a.WantData("cache", volume.NFS, "newer")
}

func TestASkippedVolumeCanBeGoneAtTheExchange(t *testing.T) {
	s, a, _ := damagedHosts(t)
	s.prints("backup restore a/one a/gone --replace --skipped a/gone --yes", "replaced the data of shop/web")
	a.WantData("one", volume.NFS, "one")
}
