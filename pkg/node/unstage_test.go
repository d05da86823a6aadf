package node

import (
	"context"
	"errors"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakenode"
)

func TestUnstageLogsOutOfTheTargetThatWasStaged(t *testing.T) {
	for name, before := range map[string]func(e *env){
		"as it is":        func(*env) {},
		"after a restart": func(e *env) { e.start() },
		"record removed":  func(e *env) { e.loseState() },
	} {
		t.Run(name, func(t *testing.T) {
			e := newEnv(t)
			v := e.disk("pvc-c25", ext4())
			must(t, e.stage(v.stageRequest()))
			before(e)
			must(t, e.unstage(v, v.staging))
			e.wantClean()
		})
	}
}

func TestARecordIsKeptUntilTheTeardownHasWorked(t *testing.T) {
	for _, lost := range []bool{false, true} {
		e := newEnv(t)
		v := e.disk("pvc-c25", ext4())
		must(t, e.stage(v.stageRequest()))
		if lost {
			e.loseState()
		}
		e.FaultMode, e.Trigger, e.TriggerCount = fakenode.FailBefore, "detach", 1
		if err := e.unstage(v, v.staging); !errors.Is(err, fakenode.ErrInjected) {
			t.Fatalf("got %v", err)
		}
		e.Trigger = ""
		e.wantLines(v.staging, 0)
		e.start()
		// Nothing is mounted any more; only the record still names the target.
		must(t, e.unstage(v, v.staging))
		e.wantClean()
	}
}

func TestADiskOfAnotherDriverIsNotLoggedOut(t *testing.T) {
	e := newEnv(t)
	v := e.disk("pvc-1", ext4())
	v.lun.Content = "ext4"
	const iqn = "iqn.2026-01.io.github.tarn-csi:other:00000000000000000000000000000000"
	e.LUNs[iqn] = v.lun
	v.lun.Password = ""
	d, err := e.initiator().Attach(context.Background(), attach.Target{
		IQN: iqn, LUN: 1, Serial: v.lun.Serial, Portals: []string{"192.0.2.10"}, Initiator: "x"}, nil)
	must(t, err)
	must(t, e.s.disk.mkdir(v.staging))
	_, err = e.Mount(context.Background(), d.Path, v.staging, "ext4", nil, nil)
	must(t, err)
	wantKind(t, e.unstage(v, v.staging), fault.Precondition, "unmount it by hand")
	e.wantLines(v.staging, 1)
}

func TestWithoutARecordAnotherVolumesMountIsNotTaken(t *testing.T) {
	for _, kind := range []string{"nfs", "ext4"} {
		e := newEnv(t)
		v, other := volumes[kind](e), e.nfs("pvc-other")
		must(t, e.stage(v.stageRequest()))
		wantKind(t, e.unstage(other, v.staging), fault.Precondition, v.id)
		wantKind(t, e.unpublish(other, v.staging), fault.Precondition, v.id)
		e.wantLines(v.staging, 1)
	}
}

func TestWithoutARecordTheOthersRecordsAreNotInTheWay(t *testing.T) {
	for _, kind := range []string{"nfs", "ext4"} {
		e := newEnv(t)
		v := volumes[kind](e)
		for _, other := range []*vol{e.nfs("pvc-o1"), e.disk("pvc-o2", ext4()), e.disk("pvc-o3", block())} {
			must(t, e.stage(other.stageRequest()))
			defer func() {
				must(t, e.unstage(other, other.staging))
			}()
		}
		must(t, e.stage(v.stageRequest()))
		must(t, e.s.records.RemoveStage(&stagerecord.Stage{VolumeID: v.id, StagingPath: v.staging}))
		must(t, e.unstage(v, v.staging))
		e.wantLines(v.staging, 0)
		if e.Sessions[v.key] != nil {
			t.Error("the session is left")
		}
	}
}

func TestUnstageWhilePublishedChangesNothing(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		target := e.path("pods/uid1/mount")
		must(t, e.stage(v.stageRequest()))
		must(t, e.publish(v.publishRequest(target)))
		before := len(e.Effects)
		wantKind(t, e.unstage(v, v.staging), fault.Precondition, target)
		if len(e.Effects) != before {
			t.Errorf("unexpected side effects: %v", e.Effects[before:])
		}
		v.wantPublished(target, false)
		// The same holds after the records are lost.
		e.loseState()
		if v.isBlock() {
			must(t, e.unstage(v, v.staging)) // nothing shows that it was staged
			v.wantPublished(target, false)
			return
		}
		wantKind(t, e.unstage(v, v.staging), fault.Precondition, target)
		v.wantPublished(target, false)
	})
}

func TestAnUnmountThatIsRefusedOrLies(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		if v.isBlock() {
			return // nothing is mounted at its staging path
		}
		must(t, e.stage(v.stageRequest()))
		e.Busy[v.staging] = true
		wantKind(t, e.unstage(v, v.staging), fault.Precondition, "in use")
		e.Busy[v.staging], e.IgnoreUnmount = false, true
		wantKind(t, e.unstage(v, v.staging), fault.Unavailable, "still mounted")
		e.IgnoreUnmount = false
		if v.lun != nil && e.Sessions[v.key] == nil {
			t.Error("it was logged out under the mount")
		}
		must(t, e.unstage(v, v.staging))
		e.wantClean()
	})
}

func TestUnstageOfWhatIsNotStaged(t *testing.T) {
	e := newEnv(t)
	v := e.nfs("pvc-1")
	must(t, e.unstage(v, v.staging))
	if len(e.Effects) != 0 {
		t.Errorf("side effects: %v", e)
	}
	for _, id := range []string{"../victim", "/etc", "-r", "tank/csi/../victim", "tank/pvc@snap"} {
		must(t, e.s.Unstage(context.Background(), id, v.staging))
		must(t, e.s.Unpublish(context.Background(), id, v.staging))
	}
	e.wantNoPath(v.staging)
}

func TestUnstageForgetsPublicationsThatHaveNoMount(t *testing.T) {
	e := newEnv(t)
	v := e.nfs("pvc-1")
	target := e.path("pods/uid1/mount")
	must(t, e.stage(v.stageRequest()))
	must(t, e.publish(v.publishRequest(target)))
	e.RemoveMounts(target)
	must(t, e.unstage(v, v.staging))
	e.wantClean()
}

func TestAProtocolThatIsNoLongerEnabled(t *testing.T) {
	e := newEnv(t)
	v := e.disk("pvc-1", block())
	must(t, e.stage(v.stageRequest()))
	delete(e.s.attachers, volume.ISCSI)
	wantKind(t, e.stage(v.stageRequest()), fault.Precondition, "not enabled")
	wantKind(t, e.publish(v.publishRequest(e.path("t"))), fault.Precondition, "not enabled")
	wantKind(t, e.unstage(v, v.staging), fault.Precondition, "not enabled")
}
