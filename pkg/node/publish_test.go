package node

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakenode"
)

func TestRepeatedPublishMountsOnce(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		target := e.path("pods/uid1/mount")
		must(t, e.stage(v.stageRequest()))
		for n := range 5 {
			r := v.publishRequest(target)
			// Pod information differs in each call and must be ignored.
			r.VolumeContext = map[string]string{"csi.storage.k8s.io/pod.name": string(rune('a' + n))}
			must(t, e.publish(r))
		}
		v.wantPublished(target, false)
		if n := e.count("bind"); n != 1 {
			t.Errorf("%d binds: %v", n, e)
		}
		r := v.publishRequest(target)
		r.ReadOnly = true
		before := len(e.Effects)
		wantKind(t, e.publish(r), fault.Exists, "readonly")
		r = v.publishRequest(target)
		r.Capability.Mode = volume.SingleNodeSingleWriter
		wantKind(t, e.publish(r), fault.Exists, "access mode")
		if len(e.Effects) != before {
			t.Errorf("something was changed: %v", e.Effects[before:])
		}
		v.wantPublished(target, false)
		must(t, e.unpublish(v, target))
		e.wantLines(target, 0)
		e.wantNoPath(target)
		must(t, e.unstage(v, v.staging))
		e.wantClean()
	})
}

func TestPublishChecksTheExistingMount(t *testing.T) {
	cases := map[string]func(e *env, v *vol, target string){
		"stacked": func(e *env, v *vol, target string) { e.Stack(target) },
		"half read-only": func(e *env, v *vol, target string) {
			e.MountTable[len(e.MountTable)-1].Options = []string{"ro"}
		},
		"unmounted": func(e *env, v *vol, target string) { e.RemoveMounts(target) },
		"removed": func(e *env, v *vol, target string) {
			e.RemoveMounts(target)
			must(e.t, os.Remove(target))
		},
		"dead": func(e *env, v *vol, target string) {
			if v.lun == nil {
				return
			}
			e.RemoveMounts(v.staging)
			e.DropSession(v.key)
			must(e.t, e.stage(v.stageRequest()))
		},
	}
	for name, change := range cases {
		eachKind(t, func(t *testing.T, e *env, v *vol) {
			if name == "half read-only" && v.isBlock() {
				return // the bind mount of a device node has no read-only remount step
			}
			target := e.path("pods/uid1/mount")
			must(t, e.stage(v.stageRequest()))
			must(t, e.publish(v.publishRequest(target)))
			change(e, v, target)
			must(t, e.publish(v.publishRequest(target)))
			v.wantPublished(target, false)
			must(t, e.unpublish(v, target))
			must(t, e.unstage(v, v.staging))
			e.wantClean()
		})
	}
}

func TestWithoutItsRecordAPublicationIsJudgedByTheMountTable(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		target := e.path("pods/uid1/mount")
		must(t, e.stage(v.stageRequest()))
		must(t, e.publish(v.publishRequest(target)))
		e.loseState()
		if !v.isBlock() { // the mount table does not show a device's read-only flag
			r := v.publishRequest(target)
			r.ReadOnly = true
			wantKind(t, e.publish(r), fault.Exists, "readonly")
			if v.lun != nil {
				r.Capability = block()
				wantKind(t, e.publish(r), fault.Precondition, "staged with access type mount")
			}
		}
		must(t, e.publish(v.publishRequest(target)))
		v.wantPublished(target, false)
		if n := e.count("bind"); n != 1 {
			t.Errorf("%d binds: %v", n, e)
		}
		r := v.publishRequest(target)
		r.ReadOnly = true
		wantKind(t, e.publish(r), fault.Exists, "readonly") // now there is a record
		must(t, e.unpublish(v, target))
		must(t, e.unstage(v, v.staging))
		e.wantClean()
	})
}

func TestOnlyTheLiveMountIsBound(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		target := e.path("pods/uid1/mount")
		refused := func(what string) {
			t.Helper()
			err := e.publish(v.publishRequest(target))
			if !errors.Is(err, fault.Precondition) {
				t.Fatalf("%s: got %v", what, err)
			}
			e.wantLines(target, 0)
			e.wantNoPath(target)
		}
		refused("never staged, staging path missing")
		must(t, os.MkdirAll(v.staging, 0o755))
		refused("never staged, a plain directory")
		if !v.isBlock() {
			e.MountForeign(v.staging)
			refused("something else is mounted")
			e.RemoveMounts(v.staging)
		}
		must(t, e.stage(v.stageRequest()))
		e.Reboot()
		e.start()
		refused("after a reboot")
		must(t, e.stage(v.stageRequest()))
		if v.lun != nil {
			e.DropSession(v.key)
			refused("its disk is gone")
			must(t, attachManually(e, v))
			if !v.isBlock() {
				refused("its disk is another")
			}
			must(t, e.unstage(v, v.staging))
			must(t, e.stage(v.stageRequest()))
			serial := v.lun.Serial
			v.lun.Serial = "another"
			refused("the disk says another serial")
			v.lun.Serial = serial
		}
		must(t, e.publish(v.publishRequest(target)))
		v.wantPublished(target, false)
	})
}

func TestAStagingMountThatVanishesJustBeforeTheBind(t *testing.T) {
	for _, kind := range []string{"nfs", "ext4"} {
		e := newEnv(t)
		v := volumes[kind](e)
		target := e.path("pods/uid1/mount")
		must(t, e.stage(v.stageRequest()))
		e.UnmountBeforeBind = v.staging
		wantKind(t, e.publish(v.publishRequest(target)), fault.Precondition)
		e.wantLines(target, 0)
		e.wantNoPath(target)
		must(t, e.unstage(v, v.staging))
		e.wantClean()
	}
}

func TestAFilesystemThatWentReadOnlyIsNotPublished(t *testing.T) {
	e := newEnv(t)
	v := e.disk("pvc-1", ext4())
	must(t, e.stage(v.stageRequest()))
	e.FailFilesystem(v.staging)
	target := e.path("pods/uid1/mount")
	wantKind(t, e.publish(v.publishRequest(target)), fault.Precondition, "read-only")
	must(t, e.stage(v.stageRequest()))
	must(t, e.publish(v.publishRequest(target)))
}

func TestSecondPublishOnANode(t *testing.T) {
	modes := map[volume.AccessMode]error{
		volume.SingleNodeWriter:       nil,
		volume.SingleNodeReaderOnly:   fault.Precondition,
		volume.SingleNodeSingleWriter: fault.Precondition,
		volume.SingleNodeMultiWriter:  nil,
		volume.MultiNodeReaderOnly:    nil,
		volume.MultiNodeSingleWriter:  nil,
		volume.MultiNodeMultiWriter:   nil,
	}
	for mode, want := range modes {
		e := newEnv(t)
		v := e.nfs("pvc-1")
		v.cap.Mode = mode
		must(t, e.stage(v.stageRequest()))
		first, second := e.path("pods/uid1/mount"), e.path("pods/uid2/mount")
		must(t, e.publish(v.publishRequest(first)))
		must(t, e.publish(v.publishRequest(first))) // same target, same arguments
		other := v.publishRequest(second)
		if err := e.publish(other); !errors.Is(err, want) {
			t.Errorf("%s, other target, same arguments: %v", mode, err)
		}
		other.TargetPath, other.ReadOnly = e.path("pods/uid3/mount"), true
		if err := e.publish(other); mode == volume.SingleNodeWriter {
			wantKind(t, err, fault.Precondition, "readonly=false")
		} else if !errors.Is(err, want) {
			t.Errorf("%s, other target, other arguments: %v", mode, err)
		}
		if want != nil {
			wantKind(t, e.publish(other), want, first)
			e.wantNoPath(second)
		}
		same := v.publishRequest(first)
		same.ReadOnly = true
		if err := e.publish(same); !mode.ReaderOnly() && !errors.Is(err, fault.Exists) {
			t.Errorf("%s, same target, other arguments: %v", mode, err)
		}
		// A second publication cannot override the single-target access mode of the first.
		if want != nil {
			other.Capability.Mode = volume.SingleNodeMultiWriter
			wantKind(t, e.publish(other), fault.Precondition)
		}
		must(t, e.unpublish(v, first))
		must(t, e.publish(v.publishRequest(second)))
	}
}

func TestKubeletBindMountsAreNotPublications(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		first, second := e.path("pods/uid1/mount"), e.path("pods/uid2/mount")
		must(t, e.stage(v.stageRequest()))
		must(t, e.publish(v.publishRequest(first)))
		i, _ := e.Top(first)
		node, isNode := e.BoundDevices[i.ID]
		i.Target = e.path("volumeDevices/dev/uid1")
		id := e.AddMount(i, false)
		if isNode {
			e.BoundDevices[id] = node
		}
		must(t, e.unpublish(v, first))
		must(t, e.publish(v.publishRequest(second)))
		v.wantPublished(second, false)
		must(t, e.unpublish(v, second))
		wantKind(t, e.unstage(v, v.staging), fault.Precondition, i.Target)
	})
}

func TestATargetThatIsTaken(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		must(t, e.stage(v.stageRequest()))
		target := e.path("pods/uid1/mount")
		e.MountForeign(target)
		wantKind(t, e.publish(v.publishRequest(target)), fault.Exists, "/dev/vdb")
		e.wantLines(target, 1)

		other := e.nfs("pvc-other")
		must(t, e.stage(other.stageRequest()))
		taken := e.path("pods/uid2/mount")
		must(t, e.publish(other.publishRequest(taken)))
		wantKind(t, e.publish(v.publishRequest(taken)), fault.Exists, other.id)
		wantKind(t, e.unpublish(v, taken), fault.Precondition, taken)
		other.wantPublished(taken, false)
	})
}

func TestStagingAndTargetPathsAreNotMixedUp(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		target := e.path("pods/uid1/mount")
		must(t, e.stage(v.stageRequest()))
		must(t, e.publish(v.publishRequest(target)))
		before := len(e.Effects)
		wantKind(t, e.unpublish(v, v.staging), fault.Precondition, "staging path")
		first := v.staging
		v.staging = target
		wantKind(t, e.stage(v.stageRequest()), fault.Exists)
		if len(e.Effects) != before {
			t.Errorf("unexpected side effects: %v", e.Effects[before:])
		}
		v.staging = e.path("staging/second")
		must(t, e.stage(v.stageRequest()))
		wantKind(t, e.publish(v.publishRequest(first)), fault.Exists, "staging path")
	})
}

func TestPublishUpdatesTheRecordAfterAManualRemount(t *testing.T) {
	e := newEnv(t)
	v := e.disk("pvc-1", ext4())
	target := e.path("pods/uid1/mount")
	v.cap.Mode = volume.SingleNodeSingleWriter
	must(t, e.stage(v.stageRequest()))
	must(t, e.publish(v.publishRequest(target)))
	e.RemoveMounts(target)
	e.RemoveMounts(v.staging)
	e.DropSession(v.key)
	must(t, e.stage(v.stageRequest()))
	must(t, e.Bind(t.Context(), v.staging, target, false))
	must(t, e.publish(v.publishRequest(target)))
	wantKind(t, e.publish(v.publishRequest(e.path("pods/uid2/mount"))), fault.Precondition, target)
}

func TestTheTargetPathMayExistOrNot(t *testing.T) {
	type made func(path string) error
	dir := func(path string) error { return os.MkdirAll(path, 0o755) }
	file := func(path string) error { return os.WriteFile(path, nil, 0o600) }
	fullDir := func(path string) error {
		return errors.Join(dir(path), os.WriteFile(filepath.Join(path, "keep.txt"), nil, 0o600))
	}
	fullFile := func(path string) error { return os.WriteFile(path, []byte("keep"), 0o600) }
	link := func(path string) error { return os.Symlink("/etc", path) }
	noParent := func(path string) error { return os.Remove(filepath.Dir(path)) }
	socket := func(path string) error { return os.Symlink(path+"-nowhere", path) }
	cases := map[string]struct {
		prepare           made
		refuseFS, refuseB bool
	}{
		"missing":        {func(string) error { return nil }, false, false},
		"no parent":      {noParent, false, false},
		"directory":      {dir, false, false},
		"file":           {file, true, false},
		"full directory": {fullDir, true, true},
		"full file":      {fullFile, true, true},
		"link":           {link, true, true},
		"dangling link":  {socket, true, true},
	}
	for name, c := range cases {
		eachKind(t, func(t *testing.T, e *env, v *vol) {
			target := e.path("pods/" + name + "/mount")
			must(t, e.stage(v.stageRequest()))
			must(t, c.prepare(target))
			err := e.publish(v.publishRequest(target))
			refuse := c.refuseFS
			if v.isBlock() {
				refuse = c.refuseB
			}
			if refuse {
				wantKind(t, err, fault.Precondition, target)
				if _, err := os.Lstat(target); err != nil {
					t.Errorf("%s: the existing content is gone: %v", name, err)
				}
				e.wantLines(target, 0)
				must(t, e.unstage(v, v.staging))
				e.wantClean()
				return
			}
			must(t, err)
			v.wantPublished(target, false)
			must(t, e.unpublish(v, target))
			e.wantNoPath(target)
			if _, err := os.Lstat(filepath.Dir(target)); err != nil {
				t.Errorf("%s: the parent is gone: %v", name, err)
			}
		})
	}
}

func TestPublishAsStaged(t *testing.T) {
	e := newEnv(t)
	v, b := e.disk("pvc-1", ext4()), e.disk("pvc-2", block())
	must(t, e.stage(v.stageRequest()))
	must(t, e.stage(b.stageRequest()))
	for _, c := range []struct {
		v    *vol
		as   volume.Capability
		word string
	}{{v, block(), "staged with access type mount"}, {b, ext4(), "staged with access type block"}, {v, xfs(), "fs type ext4"}} {
		r := c.v.publishRequest(e.path("t"))
		r.Capability = c.as
		wantKind(t, e.publish(r), fault.Precondition, c.word)
	}
	n := e.nfs("pvc-3")
	must(t, e.stage(n.stageRequest()))
	r := n.publishRequest(e.path("t"))
	r.Capability.FSType = "cifs"
	wantKind(t, e.publish(r), fault.Precondition, "fs type nfs")
	r.Capability.FSType = "nfs4"
	must(t, e.publish(r))
}

func TestReadOnlyPublications(t *testing.T) {
	for _, kind := range []string{"nfs", "ext4", "xfs"} {
		e := newEnv(t)
		v := volumes[kind](e)
		v.cap.Mode = volume.SingleNodeMultiWriter
		must(t, e.stage(v.stageRequest()))
		ro, rw := e.path("pods/uid1/mount"), e.path("pods/uid2/mount")
		r := v.publishRequest(ro)
		r.ReadOnly = true
		must(t, e.publish(r))
		must(t, e.publish(r))
		must(t, e.publish(v.publishRequest(rw)))
		v.wantPublished(ro, true)
		v.wantPublished(rw, false)
	}
}

func TestReadOnlyBlockPublishSetsTheDeviceFlag(t *testing.T) {
	e := newEnv(t)
	v := e.disk("pvc-1", with(block(), volume.SingleNodeMultiWriter))
	must(t, e.stage(v.stageRequest()))
	one, two, three := e.path("pods/uid1/dev"), e.path("pods/uid2/dev"), e.path("pods/uid3/dev")
	readOnly := func(target string) PublishRequest {
		r := v.publishRequest(target)
		r.ReadOnly = true
		return r
	}
	must(t, e.publish(readOnly(one)))
	v.wantPublished(one, true)
	must(t, e.publish(readOnly(two)))
	wantKind(t, e.publish(v.publishRequest(three)), fault.Precondition, "readonly")
	e.wantNoPath(three)
	must(t, e.unpublish(v, one))
	v.wantPublished(two, true)
	must(t, e.unpublish(v, two))
	must(t, e.publish(v.publishRequest(three)))
	v.wantPublished(three, false)
	wantKind(t, e.publish(readOnly(one)), fault.Precondition, three)
	v.wantPublished(three, false)
	must(t, e.unpublish(v, three))

	// After the records are lost, Publish sets the device's read-only flag again.
	must(t, e.publish(readOnly(one)))
	e.loseState()
	e.Sessions[v.key].ReadOnly = false
	must(t, e.publish(readOnly(one)))
	v.wantPublished(one, true)
	must(t, e.unpublish(v, one))
	if e.Sessions[v.key].ReadOnly {
		t.Error("the device is still read-only")
	}

	// The device has gone: there is nothing to undo.
	must(t, e.publish(readOnly(one)))
	e.DropSession(v.key)
	must(t, e.unpublish(v, one))
	must(t, e.unstage(v, v.staging))
	e.wantClean()
}

func TestAWriteProtectedBlockVolumeIsLeftToItsTarget(t *testing.T) {
	e := newEnv(t)
	v := e.disk("pvc-1", with(block(), volume.MultiNodeReaderOnly))
	v.context[volume.KeyReadOnly] = "true"
	v.lun.WriteProtected = true
	must(t, e.stage(v.stageRequest()))
	target := e.path("pods/uid1/dev")
	must(t, e.publish(v.publishRequest(target)))
	must(t, e.unpublish(v, target))
	if n := e.count("setro"); n != 0 {
		t.Errorf("the device was touched: %v", e)
	}
}

func TestFailedPublishIsRolledBack(t *testing.T) {
	kinds := map[string]bool{"nfs": false, "ext4": true, "block": true}
	for kind, readOnly := range kinds {
		for _, mode := range []fakenode.Mode{fakenode.FailBefore, fakenode.FailAfter} {
			for k := 1; ; k++ {
				e := newEnv(t)
				v := volumes[kind](e)
				target := e.path("pods/uid1/mount")
				must(t, e.stage(v.stageRequest()))
				e.Effects, e.FaultMode, e.FaultAt = nil, mode, k
				r := v.publishRequest(target)
				r.ReadOnly = readOnly
				err := e.publish(r)
				e.FaultMode = fakenode.NoFault
				if err == nil {
					break
				}
				if !errors.Is(err, fakenode.ErrInjected) {
					t.Fatalf("step %d: %v", k, err)
				}
				e.wantLines(target, 0)
				if d := e.Sessions[v.key]; d != nil && d.ReadOnly {
					t.Errorf("step %d: the device is left read-only", k)
				}
				if !slices.Contains(e.Effects, "mkdir") && !slices.Contains(e.Effects, "mkfile") || mode == fakenode.FailBefore {
					e.wantNoPath(target)
				}
				must(t, e.unstage(v, v.staging))
				e.wantClean()
			}
		}
	}
}
