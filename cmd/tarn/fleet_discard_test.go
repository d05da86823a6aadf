package main

import (
	"errors"
	"path"
	"regexp"
	"testing"

	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

const discardTrial = "backup discard shop/trial --yes"

// restoreTrial restores the claim shop/web of host-a, and returns the ID of the copy.
func (s routerSite) restoreTrial(flags string) string {
	return regexp.MustCompile(`volumeHandle: (\S+)`).FindStringSubmatch(s.prints("backup restore shop/web " + flags))[1]
}

func TestPVOnlyOmitsTheClaim(t *testing.T) {
	s, a, _ := hostsWithBackups(t, true, "data")
	for _, line := range []string{"backup restore shop/web --as copy", "clone shop/web " + a.scheduledSnapshot("one") + " --as copy"} {
		s.prints(line+" --pv-only", "(?m)^kind: PersistentVolume$", "claim shop/copy must request at most 2Mi", "!(?m)^kind: PersistentVolumeClaim")
		s.prints(line, "(?m)^kind: PersistentVolumeClaim", "!must request")
	}
	s.fails("backup restore shop/web --replace --pv-only", "cannot combine --pv-only")
}

func TestARouterDiscardsACopyOnAnotherHost(t *testing.T) {
	s, _, b := hostsWithBackups(t, true, "data")
	id := s.restoreTrial("--as blog/trial --to-pool b")
	s.prints("backup run blog/trial")
	s.fails("backup discard blog/trial", "blog/trial is a copy of shop/web", "Written since: nothing", "use --yes")
	s.prints("backup discard blog/trial --dry-run --yes", "!destroyed volume")
	s.prints("backup discard blog/trial --yes", "destroyed volume "+id, "only the volume was removed", "!warning")
	b.WantTrash()
	s.prints("backup list", "shop/web", "!blog/trial")
	s.prints("backup discard "+id+" --yes", "nothing to discard")
	s.fails("backup discard elsewhere/"+path.Base(id)+" --yes", "no selected host serves")
}

func TestDiscardNeedsTheOriginal(t *testing.T) {
	s, a, _ := twoRoutedHosts(t, true)
	original := a.create("one", "web", "backup", "offsite", "keepDeleted", "7d")
	s.prints("backup run")
	s.restoreTrial("--as trial --to-pool b")
	s.restoreTrial("--as second")
	s.fails("backup discard a/one --yes", "not a trial copy")
	s.fails("backup discard --yes "+s.restoreTrial("--as web"), "has the claim of its original")
	rig.Must(t, a.Delete(t.Context(), original))
	s.fails(discardTrial, "may have the only data")
	a.create("empty", "web", "backup", "offsite")
	s.fails(discardTrial, "may have the only data")
}

func TestDiscardNamesSilentHosts(t *testing.T) {
	s, a, _ := hostsWithBackups(t, true, "data")
	id := s.restoreTrial("--as trial --to-pool b")
	a.machine.Stop()
	s.fails("backup discard --yes "+id, "cannot find the original", "does not answer")
	s.fails("backup grow a/x=1", "run `tarn check` there")
}

func TestDiscardKeepsACopyOnceItsOriginalIsReplaced(t *testing.T) {
	s, _, _ := hostsWithBackups(t, true, "data")
	s.restoreTrial("--as trial")
	s.prints("backup restore shop/web --replace --yes")
	s.fails("backup discard shop/web --yes", "belongs to a replacement")
	s.prints(discardTrial, "its original has been restored", "moved volume .* to the trash")
}

func TestDiscardNeedsTheConfirmedState(t *testing.T) {
	s, a, _ := hostsWithBackups(t, true, "data")
	id := s.restoreTrial("--as trial")
	digest := regexp.MustCompile(`"digest": "(\w+)"`).FindStringSubmatch(s.prints("backup discard shop/trial --dry-run --json"))[1]
	a.MustPublish(rig.To(volume.Volume{ID: id}, rig.NodeA))
	s.fails(discardTrial+" --json", `"state": "published"`, "delete its pods")
	a.WriteData(path.Base(id), volume.NFS, "work")
	rig.Must(t, a.Unpublish(t.Context(), id, rig.NodeA))
	s.fails("backup discard shop/trial --confirmed "+digest, "changed since you confirmed")
	s.prints("backup run shop/trial")
	s.prints(discardTrial, "Written since: 512", "to the trash")
	s.prints("backup list", "shop/trial")
	a.wantText(s.prints("trash restore shop/trial"), "work")
}

func TestARouterWithoutTheCADiscardsNoBackup(t *testing.T) {
	s, a, _ := hostsWithBackups(t, true, "data")
	s.restoreTrial("--as trial")
	s.prints("backup run shop/trial")
	a.distrustsRouter.Store(true)
	s.prints(discardTrial, "destroyed volume", "holds the CA")
	s.prints("backup list", "shop/trial")
}

func TestGrowChangesOnlyRestoredVolumes(t *testing.T) {
	s, a, _ := hostsWithBackups(t, true, "data")
	rig.Must(t, a.Delete(t.Context(), "a/one"))
	const grow = "backup grow a/one=4194304 b/two=4194304"
	s.prints(grow, "!grew")
	s.prints("backup restore shop/web")
	s.prints(grow, "grew volume a/one to its claim's size of 4Mi", "!b/two")
	s.prints("backup restore shop/web", "already exists", "storage: 4Mi")
	s.prints(grow, "!grew")
	s.fails("backup grow a/one", "must be ID=BYTES")
}

func TestDiscardRefusesACopyThatHasDisplacedAClaimsOwnData(t *testing.T) {
	for _, kept := range [][]string{nil, {"keepDeleted", "7d"}, {"backup", "offsite"}} {
		s, a, _ := hostsWithBackups(t, true, "data")
		own := a.create("own", "trial", kept...)
		s.prints("backup run")
		if isRetained := kept == nil; !isRetained {
			rig.Must(t, a.Delete(t.Context(), own))
		}
		id := s.restoreTrial("--as trial")
		line := "backup discard --yes " + id
		s.prints(line + " --dry-run")
		a.MustPublish(rig.To(volume.Volume{ID: id}, rig.NodeA))
		rig.Must(t, a.Unpublish(t.Context(), id, rig.NodeA))
		s.fails(line, "has taken the place of a/own")
		a.repository.Outage = errors.New("no route")
		s.fails(line, "has taken the place|has had a volume of its own")
	}
}

func TestATrialsNameCanBeUsedAgain(t *testing.T) {
	s, a, _ := hostsWithBackups(t, true, "data")
	clone := regexp.MustCompile(`volumeHandle: (\S+)`).FindStringSubmatch(s.prints("clone shop/web " + a.scheduledSnapshot("one") + " --as trial"))[1]
	s.prints("protect shop/trial --backup offsite")
	s.prints("backup run shop/trial")
	rig.Must(t, a.Delete(t.Context(), clone))
	for range 2 {
		id := s.restoreTrial("--as trial")
		a.MustPublish(rig.To(volume.Volume{ID: id}, rig.NodeA))
		rig.Must(t, a.Unpublish(t.Context(), id, rig.NodeA))
		s.prints("backup run shop/trial")
		s.prints(discardTrial)
	}
}

func TestAReplacedCopyStillCountsAsAnOriginal(t *testing.T) {
	s, _, _ := hostsWithBackups(t, true, "data")
	s.restoreTrial("--as real")
	s.prints("backup run shop/real")
	s.prints("backup restore shop/real --as trial")
	s.prints("backup restore shop/real --replace --yes")
	s.prints(discardTrial, "to the trash")
}
