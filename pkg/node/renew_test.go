package node

import (
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakenode"
)

// republish gives the volume the publish context of another publication.
func (v *vol) republish(id volume.PublicationID) {
	v.context[volume.KeyPublication] = id.String()
	if v.lun != nil {
		v.context[volume.KeyInitiator] = naming(v.e.t).Initiator(nodeName, id)
		return
	}
	v.export.Stale, v.export = true, &fakenode.Export{Size: v.export.Size}
	v.e.Exports[v.context[volume.KeyServer]+":"+v.context[volume.KeyShare]] = v.export
}

// startPod stages and publishes the volume, and returns the target path.
func (v *vol) startPod(name string) string {
	v.e.t.Helper()
	must(v.e.t, v.e.stage(v.stageRequest()))
	must(v.e.t, v.e.publish(v.publishRequest(v.e.path(name))))
	return v.e.path(name)
}

func (v *vol) endPods(targets ...string) {
	v.e.t.Helper()
	for _, target := range targets {
		must(v.e.t, v.e.unpublish(v, target))
	}
	must(v.e.t, v.e.unstage(v, v.staging))
	v.e.wantClean()
}

func (v *vol) wantInitiator(id volume.PublicationID) {
	v.e.t.Helper()
	if d := v.e.Sessions[v.key]; v.lun != nil && (d == nil || d.Initiator != naming(v.e.t).Initiator(nodeName, id)) {
		v.e.t.Errorf("the session is %+v, want one of publication %d", d, id)
	}
}

func TestALaterPublicationGetsAFreshMount(t *testing.T) {
	for _, kind := range []string{"nfs", "ext4", "xfs"} {
		for name, isStaged := range map[string]bool{"with a stage": true, "without a stage": false} {
			t.Run(kind+" "+name, func(t *testing.T) {
				e := newEnv(t)
				v := volumes[kind](e)
				v.cap.Mode = volume.SingleNodeSingleWriter
				v.republish(1)
				old, fresh := v.startPod("old"), e.path("fresh")
				v.republish(2)
				if isStaged {
					must(t, e.stage(v.stageRequest()))
				}
				must(t, e.publish(v.publishRequest(fresh)))
				v.wantPublished(fresh, false)
				v.wantInitiator(2)
				oldMount, _ := e.Top(old)
				if freshMount, _ := e.Top(fresh); fakenode.NumberOf(oldMount) == fakenode.NumberOf(freshMount) {
					t.Error("both pods share a filesystem")
				}
				conditions, err := e.s.VolumeHealth(t.Context(), HealthRequest{VolumeID: v.id, PublishPath: old})
				if !slices.ContainsFunc(conditions, func(c volume.Condition) bool { return c.Reason == "NotPublished" }) {
					t.Errorf("the old pod's health is %v, %v", conditions, err)
				}
				if conditions, err := e.s.VolumeHealth(t.Context(), HealthRequest{VolumeID: v.id, PublishPath: fresh}); len(conditions) > 0 || err != nil {
					t.Errorf("the new pod's health is %v, %v", conditions, err)
				}
				if v.lun != nil && e.count("mkfs") != 1 {
					t.Errorf("the effects are %s", e)
				}
				v.endPods(old, fresh)
			})
		}
	}
}

// Version 0.6.0 mounts the NFS volume of an upgraded host, but ignores the publication's ID.
func TestAnNFSMountWithoutARecordedIDStaysHealthy(t *testing.T) {
	e := newEnv(t)
	v := e.nfs("files")
	first := v.startPod("first")
	v.context[volume.KeyPublication] = "1"
	second := v.startPod("second")
	v.wantPublished(first, false)
	if conditions, err := e.s.VolumeHealth(t.Context(), HealthRequest{VolumeID: v.id, PublishPath: first}); len(conditions) > 0 || err != nil {
		t.Errorf("the first pod's health is %v, %v", conditions, err)
	}
	v.endPods(first, second)
}

// A restarted kubelet makes no call for a volume whose staging path it cannot examine.
func TestADeadStagingMountGoesWithItsLastPod(t *testing.T) {
	for name, isLater := range map[string]bool{"a later publication": true, "an export that returns": false} {
		t.Run(name, func(t *testing.T) {
			e := newEnv(t)
			v, idle, silent := e.nfs("files"), e.disk("idle", ext4()), e.nfs("silent")
			v.republish(1)
			old := v.startPod("old")
			must(t, errors.Join(e.stage(idle.stageRequest()), e.stage(silent.stageRequest())))
			v.export.Stale = true
			must(t, e.call(e.s.Staged().UnmountDead))
			e.wantLines(v.staging, 1)

			must(t, e.unpublish(v, old))
			must(t, e.call(e.s.Staged().UnmountDead))
			e.wantLines(v.staging, 0)
			e.wantLines(idle.staging, 1)

			silent.export.Hang = true
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			must(t, e.s.Staged().UnmountDead(ctx))
			e.wantLines(silent.staging, 1)

			if v.export.Stale = false; isLater {
				v.republish(2)
			}
			must(t, e.publish(v.publishRequest(e.path("fresh"))))
			v.wantPublished(e.path("fresh"), false)
		})
	}
}

func TestARawDiskWaitsForItsEarlierPods(t *testing.T) {
	e := newEnv(t)
	v := volumes["block"](e)
	old, fresh := v.startPod("old"), e.path("fresh")
	v.republish(2)
	wantKind(t, e.publish(v.publishRequest(fresh)), fault.Unavailable, "earlier pods", old)
	if d := e.Sessions[v.key]; d != nil {
		t.Fatalf("the old pod could reach %+v", d)
	}
	must(t, e.unpublish(v, old))
	must(t, e.publish(v.publishRequest(fresh)))
	v.wantPublished(fresh, false)
	v.wantInitiator(2)
	v.endPods(fresh)
}

// A restored etcd brings back the context of an earlier publication.
func TestAnEarlierContextGetsTheLatestPublication(t *testing.T) {
	for _, kind := range []string{"nfs", "ext4", "block"} {
		t.Run(kind, func(t *testing.T) {
			e := newEnv(t)
			v := volumes[kind](e)
			v.republish(1)
			stage, publish := v.stageRequest(), v.publishRequest(e.path("late"))
			v.republish(2)
			target := v.startPod("pod")
			must(t, e.stage(stage))
			must(t, e.publish(publish))
			v.wantPublished(target, false)
			v.wantPublished(publish.TargetPath, false)
			v.wantInitiator(2)

			e.Reboot()
			e.start()
			must(t, e.stage(stage))
			v.wantInitiator(2)
			v.endPods(target, publish.TargetPath)
		})
	}
}

// The kubelet repeats only the publish, because it believes that the volume is staged.
func TestPublishFinishesAnInterruptedRenewal(t *testing.T) {
	for _, kind := range []string{"nfs", "ext4", "block"} {
		for _, mode := range []fakenode.Mode{fakenode.CrashBefore, fakenode.CrashAfter, fakenode.FailBefore, fakenode.FailAfter} {
			for step, wasReached := 1, true; wasReached; step++ {
				e := newEnv(t)
				v := volumes[kind](e)
				must(t, e.unpublish(v, v.startPod("old")))
				v.republish(2)
				request := v.publishRequest(e.path("fresh"))
				e.FaultMode, e.FaultAt = mode, len(e.Effects)+step
				_ = e.publish(request) // it may fail or crash
				wasReached = len(e.Effects) >= e.FaultAt
				e.start()
				if err := e.publish(request); err != nil {
					t.Fatalf("%s, mode %d at step %d: %v after %s", kind, mode, step, err, e)
				}
				v.wantPublished(request.TargetPath, false)
				v.wantInitiator(2)
				v.endPods(request.TargetPath)
			}
		}
	}
}

func TestARenewalFormatsNoDiskThatHadAFilesystem(t *testing.T) {
	e := newEnv(t)
	v := volumes["ext4"](e)
	v.startPod("old")
	v.republish(2)
	v.lun.Content = ""
	wantKind(t, e.publish(v.publishRequest(e.path("fresh"))), fault.Precondition, "had a filesystem before")
}

func TestARenewalUsesTheSecretsOfTheStage(t *testing.T) {
	e := newEnv(t)
	store := chap.Store{Dir: t.TempDir()}
	e.s.secrets = store
	v := volumes["ext4"](e)
	v.context[volume.KeyCHAP], v.lun.Password = string(volume.CHAPSecrets), "password"
	stage := v.stageRequest()
	stage.Secrets = map[string]string{"node.session.auth.username": "user", "node.session.auth.password": v.lun.Password}
	must(t, e.stage(stage))
	v.republish(2)
	must(t, e.publish(v.publishRequest(e.path("pod"))))
	v.wantInitiator(2)

	v.republish(3)
	password := v.lun.Password
	v.lun.Password = "changed"
	wantKind(t, e.publish(v.publishRequest(e.path("pod"))), fault.Precondition, "restart the kubelet")
	v.lun.Password = password

	must(t, os.RemoveAll(store.Dir)) // version 0.6.0 has kept none
	wantKind(t, e.publish(v.publishRequest(e.path("pod"))), fault.Precondition, "restart the kubelet")
	stage.PublishContext = maps.Clone(v.context)
	must(t, e.stage(stage))
	v.endPods(e.path("pod"))
	if left, err := os.ReadDir(store.Dir); len(left) > 0 || err != nil {
		t.Errorf("secrets are left: %v, %v", left, err)
	}
}

func TestOnlyDisksWithoutAWorkingSessionAreLost(t *testing.T) {
	e := newEnv(t)
	working, lost := e.disk("working", ext4()), e.disk("lost", block())
	for _, v := range []*vol{working, lost, e.nfs("files")} {
		must(t, e.stage(v.stageRequest()))
	}
	lost.lun.ReadError = true
	must(t, e.call(func(ctx context.Context) error {
		stages, err := e.s.Staged().LostDisks(ctx)
		if len(stages) != 1 || stages[0].VolumeID != lost.id {
			t.Errorf("got %+v", stages)
		}
		return err
	}))
}
