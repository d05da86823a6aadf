package node

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakenode"
)

func TestAfterAnOutageAndALostStateDirectory(t *testing.T) {
	for name, trouble := range map[string]func(e *env, v *vol){
		"the filesystem went read-only": func(e *env, v *vol) { e.FailFilesystem(v.staging) },
		"the session ended":             func(e *env, v *vol) { e.DropSession(v.key) },
		"the session came back": func(e *env, v *vol) {
			e.DropSession(v.key)
			must(e.t, attachManually(e, v))
		},
		"nothing": func(*env, *vol) {},
	} {
		for _, lose := range []bool{true, false} {
			if lose && strings.HasPrefix(name, "the session") {
				continue // a lost disk cannot be identified; see the next test
			}
			t.Run(name, func(t *testing.T) {
				e := newEnv(t)
				v := e.disk("pvc-c34", ext4())
				target := e.path("pods/uid1/mount")
				must(t, e.stage(v.stageRequest()))
				must(t, e.publish(v.publishRequest(target)))
				if lose {
					e.loseState()
				}
				trouble(e, v)
				must(t, e.unpublish(v, target))
				must(t, e.unstage(v, v.staging))
				e.wantLines(v.staging, 0)
				e.wantNoPath(target)
				if !strings.HasSuffix(name, "came back") {
					e.wantClean()
				}
				must(t, e.stage(v.stageRequest()))
				must(t, e.publish(v.publishRequest(target)))
				v.wantPublished(target, false)
			})
		}
	}
}

// attachManually logs in to the target without the driver, as an administrator would.
func attachManually(e *env, v *vol) error {
	request := v.stageRequest()
	w, err := e.s.newStageOp(&request)
	if err != nil {
		return err
	}
	_, err = e.initiator().Attach(e.t.Context(), w.Target, w.credentials)
	return err
}

func TestUnidentifiableMountIsRejected(t *testing.T) {
	e := newEnv(t)
	v := e.disk("pvc-c34", ext4())
	target := e.path("pods/uid1/mount")
	must(t, e.stage(v.stageRequest()))
	must(t, e.publish(v.publishRequest(target)))
	e.loseState()
	e.DropSession(v.key) // the kernel can no longer map the disk to its target
	wantKind(t, e.unpublish(v, target), fault.Precondition, target)
	wantKind(t, e.unstage(v, v.staging), fault.Precondition, v.staging)
	e.wantLines(v.staging, 1)
	e.wantLines(target, 1)
}

func TestStageReplacesABrokenMount(t *testing.T) {
	cases := map[string]struct {
		kinds   string
		trouble func(e *env, v *vol)
	}{
		"read-only after an error": {"ext4 xfs", func(e *env, v *vol) { e.FailFilesystem(v.staging) }},
		"shut down": {"ext4 xfs", func(e *env, v *vol) {
			i, _ := e.Top(v.staging)
			e.Superblocks[fakenode.NumberOf(i)].Dead = true
		}},
		"disk gone": {"ext4 xfs", func(e *env, v *vol) { e.DropSession(v.key) }},
		"disk under another number": {"ext4 xfs", func(e *env, v *vol) {
			e.DropSession(v.key)
			must(e.t, attachManually(e, v))
		}},
		"stacked": {"nfs ext4 xfs", func(e *env, v *vol) { e.Stack(v.staging) }},
		"stale": {"nfs", func(e *env, v *vol) {
			i, _ := e.Top(v.staging)
			e.Superblocks[fakenode.NumberOf(i)].Dead = true
		}},
		"made read-only by hand": {"nfs ext4", func(e *env, v *vol) {
			e.MountTable[len(e.MountTable)-1].Options = []string{"ro"}
		}},
		"only a part": {"ext4", func(e *env, v *vol) { e.MountTable[len(e.MountTable)-1].Root = "/sub" }},
		"unmounted":   {"nfs ext4 xfs", func(e *env, v *vol) { e.RemoveMounts(v.staging) }},
	}
	for name, c := range cases {
		for kind := range strings.FieldsSeq(c.kinds) {
			t.Run(name+"/"+kind, func(t *testing.T) {
				e := newEnv(t)
				v := volumes[kind](e)
				must(t, e.stage(v.stageRequest()))
				c.trouble(e, v)
				must(t, e.stage(v.stageRequest()))
				target := e.path("pods/uid1/mount")
				must(t, e.publish(v.publishRequest(target)))
				v.wantPublished(target, false)
				e.wantLines(v.staging, 1)
				if name != "unmounted" && !strings.Contains(e.log.String(), "remounting") {
					t.Errorf("the remount was not logged: %s", e.log.String())
				}
				must(t, e.unpublish(v, target))
				must(t, e.unstage(v, v.staging))
				e.wantClean()
			})
		}
	}
}

func TestDeadFilesystemIsNotRestagedWhilePublished(t *testing.T) {
	for why, drop := range map[string]bool{"read-only": false, "disk is gone": true} {
		e := newEnv(t)
		v := e.disk("pvc-1", ext4())
		target := e.path("pods/uid1/mount")
		must(t, e.stage(v.stageRequest()))
		must(t, e.publish(v.publishRequest(target)))
		e.FailFilesystem(v.staging)
		if drop {
			e.DropSession(v.key)
		}
		wantKind(t, e.publish(v.publishRequest(e.path("pods/uid2/mount"))), fault.Precondition)
		wantKind(t, e.stage(v.stageRequest()), fault.Precondition, target, why)
		e.wantLines(v.staging, 1)
		must(t, e.unpublish(v, target))
		must(t, e.stage(v.stageRequest()))
		must(t, e.publish(v.publishRequest(target)))
		v.wantPublished(target, false)
	}
}

func TestIsFilesystemReadOnly(t *testing.T) {
	for options, want := range map[string]bool{
		"rw": false, "rw,errors=remount-ro": false, "ro": true, "rw,emergency_ro": true, "rw,shutdown": true,
	} {
		if got := isFilesystemReadOnly(mount.Info{SuperOptions: strings.Split(options, ",")}); got != want {
			t.Errorf("%s: %v", options, got)
		}
	}
}

func TestAFailedStageOfAPublishedVolumeLeavesThePublication(t *testing.T) {
	e := newEnv(t)
	v := e.nfs("pvc-1")
	target := e.path("pods/uid1/mount")
	must(t, e.stage(v.stageRequest()))
	must(t, e.publish(v.publishRequest(target)))
	e.RemoveMounts(v.staging) // by hand
	v.export.Refuse = true
	err := e.stage(v.stageRequest())
	wantKind(t, err, fault.Precondition, "access denied")
	if strings.Contains(err.Error(), "rollback failed") {
		t.Errorf("unexpected rollback failure: %v", err)
	}
	v.wantPublished(target, false)
	if r, err := e.s.records.ReadStage(v.id, v.staging); r == nil || err != nil {
		t.Errorf("the record is gone: %v", err)
	}
	v.export.Refuse = false
	must(t, e.unpublish(v, target))
	must(t, e.unstage(v, v.staging))
	e.wantClean()
}

func TestRecreatedVolumeDoesNotDetachTheOldDiskInUse(t *testing.T) {
	e := newEnv(t)
	v := e.disk("pvc-1", ext4())
	target := e.path("pods/uid1/mount")
	must(t, e.stage(v.stageRequest()))
	must(t, e.publish(v.publishRequest(target)))
	e.RemoveMounts(v.staging) // by hand
	other := e.disk("pvc-2", ext4())
	other.id, other.staging = v.id, v.staging
	wantKind(t, e.stage(other.stageRequest()), fault.Precondition, target)
	v.wantPublished(target, false)
	must(t, e.unpublish(v, target))
	must(t, e.stage(other.stageRequest()))
	if e.Sessions[v.key] != nil || e.Sessions[other.key] == nil {
		t.Error("the old disk is attached still, or the new one is not")
	}
	must(t, e.unstage(other, other.staging))
	e.wantClean()
}

func TestStageKeepsTheMountOfAnUnresponsiveServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnv(t)
		v := e.nfs("pvc-1")
		must(t, e.stage(v.stageRequest()))
		v.export.Hang = true
		wantKind(t, e.stage(v.stageRequest()), fault.Unavailable, "192.0.2.10")
		e.wantLines(v.staging, 1) // workloads can continue when the server recovers
		v.export.Hang = false
		must(t, e.stage(v.stageRequest()))
	})
}

func TestAMovedPortalIsTakenWhenTheOldOneIsGone(t *testing.T) {
	e := newEnv(t)
	v := e.nfs("pvc-1")
	must(t, e.stage(v.stageRequest()))
	old := v.export
	v.export = &fakenode.Export{}
	e.Exports["192.0.2.99:/tank/csi/pvc-1"] = v.export
	v.context[volume.KeyServer] = "192.0.2.99"

	// The old portal still responds, so its session must be kept.
	must(t, e.stage(v.stageRequest()))
	target := e.path("pods/uid1/mount")
	must(t, e.publish(v.publishRequest(target)))
	if i, _ := e.Top(v.staging); i.Source != "192.0.2.10:/tank/csi/pvc-1" || e.count("mount") != 1 {
		t.Errorf("mounted from %s: %v", i.Source, e)
	}
	must(t, e.unpublish(v, target))

	old.Stale = true
	must(t, e.stage(v.stageRequest()))
	if i, _ := e.Top(v.staging); i.Source != "192.0.2.99:/tank/csi/pvc-1" {
		t.Errorf("mounted from %s", i.Source)
	}
	must(t, e.publish(v.publishRequest(target)))
	v.wantPublished(target, false)
	must(t, e.unpublish(v, target))
	must(t, e.unstage(v, v.staging))
	e.wantClean()
}

func TestAMountWithoutARecordIsTakenOver(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		must(t, e.stage(v.stageRequest()))
		e.loseState()
		must(t, e.stage(v.stageRequest()))
		if !v.isBlock() {
			if n := e.count("mount"); n != 1 {
				t.Errorf("%d mounts: %v", n, e)
			}
		}
		must(t, e.unstage(v, v.staging))
		e.wantClean()
	})
}

func TestAMountWithoutARecordMayDiffer(t *testing.T) {
	for word, change := range map[string]func(*StageRequest){
		"fs type":  func(r *StageRequest) { r.Capability.FSType = "xfs" },
		"readonly": func(r *StageRequest) { r.Capability.Mode = volume.SingleNodeReaderOnly },
		"mounted":  func(r *StageRequest) { r.Capability = block() },
	} {
		e := newEnv(t)
		v := e.disk("pvc-1", ext4())
		must(t, e.stage(v.stageRequest()))
		e.loseState()
		r := v.stageRequest()
		change(&r)
		wantKind(t, e.stage(r), fault.Exists, word)
		e.wantLines(v.staging, 1)
	}
}

func TestStageAfterAReboot(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		target := e.path("pods/uid1/mount")
		must(t, e.stage(v.stageRequest()))
		must(t, e.publish(v.publishRequest(target)))
		e.Reboot()
		e.start()
		// Another disk now has the volume's old device number.
		e.AddMount(e.ForeignDisk("/data"), false)
		must(t, e.stage(v.stageRequest()))
		must(t, e.publish(v.publishRequest(target)))
		v.wantPublished(target, false)
		must(t, e.unpublish(v, target))
		must(t, e.unstage(v, v.staging))
		e.RemoveMounts("/data")
		e.wantClean()
	})
}

func TestAfterARebootAnUnstageNeedsNothing(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		target := e.path("pods/uid1/mount")
		must(t, e.stage(v.stageRequest()))
		must(t, e.publish(v.publishRequest(target)))
		e.Reboot()
		e.start()
		e.AddMount(e.ForeignDisk("/data"), false)
		must(t, e.unpublish(v, target))
		must(t, e.unstage(v, v.staging))
		e.wantLines("/data", 1)
		e.RemoveMounts("/data")
		e.wantClean()
	})
}
