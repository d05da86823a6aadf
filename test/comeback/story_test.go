//go:build guest

package comeback

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// failsWithin limits the wait of the old writer once its node can know that the access has ended. It is far below each installed timeout.
const failsWithin = 30 * time.Second

// story is one way in which a node loses a volume with unwritten data, and gets it back.
// By default, the host changes the data, and the link returns after the new publication.
// The kubelet then calls only NodePublishVolume, while the old pod's target is still mounted.
type story struct {
	kind
	settings
	// rollback changes the data by a rollback to a snapshot.
	rollback bool
	// byCommand ends the publication with `tarn unpublish`.
	byCommand bool
	// linkFirst mends the link before the new publication.
	linkFirst bool
	// oldPodEnds unpublishes the old target before the new one. On a disk, the old pod leaves unsynced data and no blocked writer.
	oldPodEnds bool
	// stageFirst calls NodeStageVolume too, as a restarted kubelet does.
	stageFirst bool
	// nodeRestarts restarts the node's daemon while the link is cut.
	nodeRestarts bool
	// upgradeLate upgrades the released daemons only after the publication has ended, and not before the cut.
	upgradeLate bool
	// alone omits the node's other volume, which saves time. It excludes linkFirst, because no target would listen.
	alone bool
}

// newPodMayWait reports whether the new pod may have to wait for the end of the old one.
func (st story) newPodMayWait() bool {
	hasMap := st.twoPaths && st.protocol == "iscsi"
	return st.block || st.onePod || hasMap
}

func (st story) hasBlockedWriter() bool { return !st.oldPodEnds || !st.isDisk() }

func playAll(t *testing.T, stories map[string]story) {
	for _, name := range slices.Sorted(maps.Keys(stories)) {
		t.Run(name, stories[name].play)
	}
}

func (st story) play(t *testing.T) {
	s := newSite(t, st.protocol, st.settings)
	checkOtherVolume := func() {}
	if !st.alone {
		checkOtherVolume = s.useOtherVolume(st.kind)
	}
	v := s.create("lost", st.kind)
	v.up(oldPod)
	var rollBack func()
	if st.rollback {
		must(t, v.write(v.target(oldPod), newer))
		rollBack = v.snapshot()
	}
	must(t, v.write(v.target(oldPod), initial))
	if st.releasedHost && !st.upgradeLate {
		v.upgradeUnderPod()
	}
	ended := *v

	w := st.cutOff(v)
	if st.byCommand {
		_, err := s.host.Command(s.deadline(), "unpublish", v.id, "node-1")
		must(t, err)
	} else {
		must(t, v.unpublish())
	}
	if st.rollback {
		rollBack()
	} else {
		v.onHost(func(root string) error { return v.write(root, newer) })
	}
	want := v.stored()
	if st.upgradeLate {
		s.restart(s.host)
	}
	if st.upgradeLate || st.nodeRestarts {
		s.restart(s.node)
	}

	if st.linkFirst {
		s.mend()
		st.awaitAttempt(w)
		v.wantStored(want, "without a publication")
	}
	v.publish()
	s.mend()
	st.awaitAttempt(w)
	v.wantStored(want, "before any call to the node")

	st.startNewPod(v, w)
	must(t, v.check(v.target(newPod), newer))
	v.wantShutOut()
	must(t, v.stopPod(oldPod))
	if !st.onePod {
		ended.repeatLate()
	}
	must(t, v.check(v.target(newPod), newer))
	v.finishNewPod()
	checkOtherVolume()
}

// cutOff cuts the link, and leaves unwritten data on the node.
func (st story) cutOff(v *volume) *writer {
	if st.hasBlockedWriter() {
		w := v.open(oldPod, "notrunc,fsync")
		v.cut()
		w.block(stale)
		return w
	}
	w := v.open(oldPod, "notrunc")
	v.cut()
	w.send(stale)
	w.wantSuccess()
	must(v.t, v.stopPod(oldPod))
	return w
}

// awaitAttempt waits until the host has answered the old session. An NFS server answers the write itself, so the writer ends.
// A target refuses the logins instead. Each path needs two refusals, because its first login may have begun too early.
func (st story) awaitAttempt(w *writer) {
	w.t.Helper()
	refused, enough := watchRefusals(w.t), 2
	if st.twoPaths {
		enough *= 2
	}
	poll.Until(w.t, "the host's answer to the old session", func() bool {
		if refused.atLeast(enough) {
			return true
		}
		if !st.hasBlockedWriter() || !w.hasEnded() {
			return false
		}
		wasAccepted := w.err == nil
		// With a directory, the node may end the session before it tries again.
		return wasAccepted || !st.isDisk() || st.directory
	})
}

func (st story) startNewPod(v *volume, w *writer) {
	t := v.t
	t.Helper()
	start := func() error {
		if st.stageFirst {
			if err := v.stage(); err != nil {
				return err
			}
		}
		return v.startPod(newPod)
	}
	if st.oldPodEnds && st.hasBlockedWriter() {
		w.wantFailure(failsWithin)
		must(t, v.stopPod(oldPod))
	}
	err := start()
	if err != nil && !st.newPodMayWait() {
		t.Fatalf("the new pod cannot start: %v", err)
	}
	if st.hasBlockedWriter() {
		w.wantFailure(failsWithin)
	}
	if err != nil {
		t.Logf("the new pod waits for the old one: %v", err)
		must(t, v.stopPod(oldPod))
		must(t, start())
	}
}

// wantShutOut expects that the old pod's mount does not work.
func (v *volume) wantShutOut() {
	v.t.Helper()
	// The target is gone if the new pod had to wait for the old one.
	if !strings.Contains(v.mounts(), " "+v.target(oldPod)+" ") {
		return
	}
	if err := v.write(v.target(oldPod), stale); err == nil || errors.Is(err, errHangs) {
		v.t.Fatalf("a write of the old pod gives %v, want an error", err)
	}
}

// repeatLate makes calls with the publish context of an ended publication. They must use the current stage, and not replace it.
func (v *volume) repeatLate() {
	v.t.Helper()
	mounts := v.mounts()
	must(v.t, v.stage())
	must(v.t, v.startPod("late"))
	must(v.t, errors.Join(v.check(v.target("late"), newer), v.stopPod("late")))
	v.wantMounts(mounts)
}

// finishNewPod writes, detaches the volume, and checks it on the host.
func (v *volume) finishNewPod() {
	v.t.Helper()
	must(v.t, v.write(v.target(newPod), final))
	must(v.t, v.stopPod(newPod))
	must(v.t, v.unstage())
	must(v.t, v.unpublish())
	v.wantIntact(final)
}

// snapshot takes a snapshot. The returned function rolls the volume back, and deletes the snapshot.
func (v *volume) snapshot() (rollBack func()) {
	r, err := v.controllerService().CreateSnapshot(v.deadline(), &csi.CreateSnapshotRequest{Name: "wanted", SourceVolumeId: v.id})
	must(v.t, err)
	return func() {
		poll.Within(3*time.Minute).Every(10*time.Second).Retry(v.t, "the rollback", func() error {
			_, err := v.host.Command(v.deadline(), "rollback", v.id, "wanted", "--yes")
			if err != nil && strings.Contains(err.Error(), "NFS client") {
				return err // its file stays open until the lease ends
			}
			return poll.Stop(err)
		})
		_, err := v.controllerService().DeleteSnapshot(v.deadline(), &csi.DeleteSnapshotRequest{SnapshotId: r.GetSnapshot().GetSnapshotId()})
		must(v.t, err)
	}
}

// useOtherVolume mounts a volume of the same protocol whose publication continues. The returned function checks that it has kept its mounts and works.
func (s *site) useOtherVolume(k kind) (check func()) {
	other := s.create("other", kind{protocol: k.protocol, mountOption: k.mountOption, block: k.isDisk()})
	other.up(oldPod)
	must(s.t, other.write(other.target(oldPod), initial))
	mounts, w := other.mounts(), other.open(oldPod, "notrunc,fsync")
	return func() {
		s.t.Helper()
		w.send(final)
		w.wantSuccess()
		other.wantMounts(mounts)
	}
}

func (v *volume) wantMounts(want string) {
	v.t.Helper()
	if got := v.mounts(); got != want {
		v.t.Fatalf("the mounts of %s have changed from\n%sto\n%s", v.id, want, got)
	}
}

// upgradeUnderPod upgrades the host and then the node. The publication must continue, also when Kubernetes repeats its calls.
func (v *volume) upgradeUnderPod() {
	v.t.Helper()
	mounts, publishContext := v.mounts(), v.publishContext
	for _, d := range []*realdaemon.Daemon{v.host, v.node} {
		w := v.open(oldPod, "notrunc,fsync")
		v.restart(d)
		v.up(oldPod)
		if got, want := v.publishContext["publication"], publishContext["publication"]; got != want {
			v.t.Fatalf("a repeated call has changed the publication from %q to %q", want, got)
		}
		// The session must also be able to log in again.
		realhost.Sh(v.t, "ss", "--kill", "--tcp", "dport = 2049 or dport = 3260 or dport = 4420")
		w.send(initial)
		w.wantSuccess()
		v.wantMounts(mounts)
	}
}

// The longer tests have more variants.
func TestAnEndedPublicationCannotWrite(t *testing.T) {
	playAll(t, map[string]story{
		"iSCSI": {kind: iscsiExt4, alone: true},
		"NVMe":  {kind: nvmeExt4, alone: true},
		"NFS":   {kind: nfs4, alone: true},
	})
}
