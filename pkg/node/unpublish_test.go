package node

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakenode"
)

func TestUnpublishResumesAfterAnyInterruption(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		v.cap.Mode = volume.MultiNodeMultiWriter
		if v.lun != nil {
			v.cap.Mode = volume.SingleNodeMultiWriter
		}
		target, other := e.path("pods/uid1/mount"), e.path("pods/uid2/mount")
		must(t, e.stage(v.stageRequest()))
		must(t, e.publish(v.publishRequest(target)))
		must(t, e.publish(v.publishRequest(other)))

		e.crashAt(fakenode.CrashAfter, "unmount", func() error { return e.unpublish(v, target) })
		e.start()
		must(t, e.unpublish(v, target))
		e.wantNoPath(target)
		must(t, e.unpublish(v, target))
		must(t, e.publish(v.publishRequest(target)))
		e.RemoveMounts(target) // by hand
		must(t, os.Remove(target))
		must(t, e.unpublish(v, target))
		must(t, os.RemoveAll(filepath.Dir(target)))
		must(t, e.unpublish(v, target))
		must(t, e.unpublish(v, filepath.Join(e.stateDir, "no", "such", "path")))

		v.wantPublished(other, false)
		if !v.isBlock() {
			e.wantLines(v.staging, 1)
		}
	})
}

func TestNothingIsRemovedThroughALiveMount(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		target := e.path("pods/uid1/mount")
		must(t, e.stage(v.stageRequest()))
		must(t, e.publish(v.publishRequest(target)))
		e.IgnoreUnmount = true
		wantKind(t, e.unpublish(v, target), fault.Unavailable, "still mounted")
		e.IgnoreUnmount = false
		e.Busy[target] = true
		wantKind(t, e.unpublish(v, target), fault.Precondition, "in use")
		v.wantPublished(target, false)
		if n := e.count("rmdir") + e.count("rmfile"); n != 0 {
			t.Errorf("something was removed: %v", e)
		}
		e.Busy[target] = false
		must(t, e.unpublish(v, target))
	})
}

func TestOnlyWhatIsEmptyIsRemoved(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		target := e.path("pods/uid1/mount")
		must(t, e.stage(v.stageRequest()))
		must(t, e.publish(v.publishRequest(target)))
		keep := filepath.Join(target, "keep.txt")
		if v.isBlock() {
			keep = target
		}
		must(t, os.WriteFile(keep, []byte("on the root disk, under the mount"), 0o600))
		wantKind(t, e.unpublish(v, target), fault.Precondition, target)
		if _, err := os.Stat(keep); err != nil {
			t.Errorf("it was removed: %v", err)
		}
		e.wantLines(target, 0)
		must(t, os.Remove(keep))
		must(t, e.unpublish(v, target))
		e.wantNoPath(target)
		must(t, e.unstage(v, v.staging))
		e.wantClean()
	})
}

func TestUnpublishOfALinkOrAForeignMount(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		target := e.path("pods/uid1/mount")
		must(t, os.Symlink("/etc", target))
		wantKind(t, e.unpublish(v, target), fault.Precondition, "symbolic link")
		must(t, os.Remove(target))
		must(t, e.stage(v.stageRequest()))
		for _, staged := range []bool{true, false} {
			e.MountForeign(target)
			wantKind(t, e.unpublish(v, target), fault.Precondition, "/dev/vdb")
			e.wantLines(target, 1)
			e.RemoveMounts(target)
			must(t, e.publish(v.publishRequest(target)))
			e.MountForeign(target) // on top of the volume's mount
			wantKind(t, e.unpublish(v, target), fault.Precondition, "/dev/vdb")
			e.wantLines(target, 2)
			e.RemoveMounts(target)
			must(t, e.unpublish(v, target))
			if staged {
				must(t, e.unstage(v, v.staging))
				e.MountForeign(target)
				wantKind(t, e.unpublish(v, target), fault.Precondition, "/dev/vdb")
				e.RemoveMounts(target)
				must(t, e.stage(v.stageRequest()))
			}
		}
	})
}

func TestUnpublishWithoutAnyRecordKeepsForeignMounts(t *testing.T) {
	e := newEnv(t)
	v := e.nfs("pvc-1")
	target := e.path("pods/uid1/mount")
	i := e.MountTable[0]
	i.Source, i.FSType, i.Target, i.Major = "user@host:/home", "fuse.sshfs", target, 0
	e.AddMount(i, false)
	wantKind(t, e.unpublish(v, target), fault.Precondition, "fuse.sshfs")
	e.RemoveMounts(target)

	// An unknown NFS mount is rejected while the volume has a record.
	must(t, e.stage(v.stageRequest()))
	i.Source, i.FSType = "192.0.2.77:/home", "nfs4"
	e.AddMount(i, false)
	wantKind(t, e.unpublish(v, target), fault.Precondition, "192.0.2.77:/home")
	e.wantLines(target, 1)
}

func TestUnpublishDetectsAReusedDeviceNumber(t *testing.T) {
	e := newEnv(t)
	v := e.nfs("pvc-1")
	target := e.path("pods/uid1/mount")
	must(t, e.stage(v.stageRequest()))
	must(t, e.publish(v.publishRequest(target)))
	i, _ := e.Top(target)
	e.RemoveMounts(target)
	i.FSType, i.Source = "tmpfs", "tmpfs"
	e.AddMount(i, false)
	wantKind(t, e.unpublish(v, target), fault.Precondition, "tmpfs")
	e.wantLines(target, 1)
}

func TestUnpublishWithoutItsRecord(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		target := e.path("pods/uid1/mount")
		must(t, e.stage(v.stageRequest()))
		must(t, e.publish(v.publishRequest(target)))
		must(t, e.s.records.RemovePublish(v.id, target))
		must(t, e.unpublish(v, target))
		e.wantNoPath(target)
		must(t, e.unstage(v, v.staging))
		e.wantClean()
	})
}

func TestUnpublishOfAForeignDevice(t *testing.T) {
	e := newEnv(t)
	v := e.disk("pvc-1", block())
	target := e.path("pods/uid1/dev")
	i := e.MountTable[1] // /dev
	i.Root, i.Target = "/sda", target
	e.AddMount(i, false)
	wantKind(t, e.unpublish(v, target), fault.Precondition, "not a volume")
	id := e.MountTable[len(e.MountTable)-1].ID
	e.BoundDevices[id] = fakenode.Number{Major: 8, Minor: 0}
	wantKind(t, e.unpublish(v, target), fault.Precondition, "cannot be identified")
	e.wantLines(target, 1)
}

func TestUnpublishWithoutAnyRecord(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		target := e.path("pods/uid1/mount")
		must(t, e.stage(v.stageRequest()))
		must(t, e.publish(v.publishRequest(target)))
		e.Stack(target)
		e.loseState()
		must(t, e.unpublish(v, target))
		e.wantLines(target, 0)
		e.wantNoPath(target)
		if !v.isBlock() {
			e.wantLines(v.staging, 1)
		}
	})
}

func TestUnpublishAfterAnUnstageThatCameFirst(t *testing.T) {
	// NFS mounts are independent; an administrator may have unmounted one.
	e := newEnv(t)
	v := e.nfs("pvc-1")
	target := e.path("pods/uid1/mount")
	must(t, e.stage(v.stageRequest()))
	must(t, e.publish(v.publishRequest(target)))
	e.RemoveMounts(v.staging)
	must(t, e.s.records.RemoveStage(&stagerecord.Stage{VolumeID: v.id, StagingPath: v.staging}))
	must(t, e.unpublish(v, target))
	e.wantClean()
}

func TestUnpublishThatCannotMakeTheDeviceWritableIsRepeated(t *testing.T) {
	e := newEnv(t)
	v := e.disk("pvc-1", block())
	target := e.path("pods/uid1/dev")
	must(t, e.stage(v.stageRequest()))
	r := v.publishRequest(target)
	r.ReadOnly = true
	must(t, e.publish(r))
	e.FaultMode, e.Trigger, e.TriggerCount = fakenode.FailBefore, "setro", 1
	if err := e.unpublish(v, target); !errors.Is(err, fakenode.ErrInjected) {
		t.Fatalf("got %v", err)
	}
	e.Trigger = ""
	// Either the retry or the next publish must make the device writable.
	must(t, e.publish(v.publishRequest(target)))
	v.wantPublished(target, false)
	must(t, e.unpublish(v, target))
	must(t, e.unstage(v, v.staging))
	e.wantClean()
}
