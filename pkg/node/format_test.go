package node

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakenode"
)

func TestADiskThatCannotBeReadIsNotFormatted(t *testing.T) {
	for _, content := range []string{"", "ext4"} {
		for _, fsType := range []string{"ext4", "xfs"} {
			e := newEnv(t)
			v := e.disk("pvc-c31", ext4())
			v.lun.Content, v.lun.ReadError = content, true
			r := v.stageRequest()
			r.Capability.FSType = fsType
			wantKind(t, e.stage(r), fault.Unavailable)
			if e.count("mkfs") != 0 || v.lun.Content != content {
				t.Errorf("the disk was formatted: %v", e)
			}
			e.wantClean()
			v.lun.ReadError = false
			must(t, e.stage(v.stageRequest())) // as ext4: the old content, or a new filesystem
			if formatted := e.count("mkfs") == 1; formatted != (content == "") {
				t.Errorf("%q was formatted: %v", content, formatted)
			}
		}
	}
}

func TestADiskThatHoldsAnythingElseIsRefused(t *testing.T) {
	for _, content := range []string{"ext4", "xfs", fakenode.UnknownData, "LVM2_member", "btrfs"} {
		e := newEnv(t)
		v := e.disk("pvc-1", ext4())
		want := "xfs"
		if content == want {
			want = "ext4"
		}
		v.cap.FSType, v.lun.Content = want, content
		said := "type " + content
		if content == fakenode.UnknownData {
			said = "unknown data"
		}
		wantKind(t, e.stage(v.stageRequest()), fault.Precondition, said, want)
		if e.count("mkfs") != 0 || v.lun.Content != content {
			t.Errorf("the disk was formatted: %v", e)
		}
		e.wantClean()
	}
}

func TestAFilesystemIsCheckedBeforeTheMount(t *testing.T) {
	e := newEnv(t)
	v := e.disk("pvc-1", ext4())
	v.lun.Content = "ext4"
	must(t, e.stage(v.stageRequest()))
	if s := e.String(); !strings.Contains(s, "fsck") || strings.Index(s, "fsck") > strings.Index(s, "mount") {
		t.Errorf("effects: %s", s)
	}
	must(t, e.unstage(v, v.staging))

	v.lun.Damaged = true
	wantKind(t, e.stage(v.stageRequest()), fault.Precondition, "fsck by hand")
	e.wantClean()
}

func TestNothingIsWrittenToAWriteProtectedDisk(t *testing.T) {
	for _, c := range []volume.Capability{ext4(), xfs()} {
		e := newEnv(t)
		v := e.disk("pvc-1", c)
		v.lun.WriteProtected = true
		v.context[volume.KeyReadOnly] = "true"
		wantKind(t, e.stage(v.stageRequest()), fault.Precondition, "publish it writable once")
		e.wantClean()

		v.lun.Content, v.lun.DirtyJournal, v.lun.FSSize = c.FSType, true, 50
		must(t, e.stage(v.stageRequest()))
		if e.count("fsck")+e.count("mkfs")+e.count("grow") != 0 {
			t.Errorf("tools that write have run: %v", e)
		}
		target := e.path("pods/uid/mount")
		must(t, e.publish(v.publishRequest(target)))
		v.wantPublished(target, true)
	}
}

func TestAReaderNeitherFormatsNorChecks(t *testing.T) {
	e := newEnv(t)
	v := e.disk("pvc-1", with(ext4(), volume.MultiNodeReaderOnly))
	wantKind(t, e.stage(v.stageRequest()), fault.Precondition)
	v.lun.Content = "ext4"
	must(t, e.stage(v.stageRequest()))
	if e.count("fsck")+e.count("mkfs") != 0 {
		t.Errorf("tools that write have run: %v", e)
	}
}

func TestARestoredVolumeIsGrownAtStage(t *testing.T) {
	e := newEnv(t)
	v := e.disk("pvc-1", xfs())
	v.lun.Content, v.lun.FSSize = "xfs", 50
	must(t, e.stage(v.stageRequest()))
	if v.lun.FSSize != v.lun.Size {
		t.Errorf("the filesystem has size %d of %d", v.lun.FSSize, v.lun.Size)
	}
	must(t, e.unstage(v, v.staging))

	// If the daemon is killed after the mount, the retry grows the mounted filesystem.
	v.lun.FSSize = 50
	e.crashAt(fakenode.CrashBefore, "grow", func() error { return e.stage(v.stageRequest()) })
	e.start()
	must(t, e.stage(v.stageRequest()))
	if v.lun.FSSize != v.lun.Size || e.count("mount") != 2 {
		t.Errorf("size %d of %d, effects %v", v.lun.FSSize, v.lun.Size, e)
	}
}

func TestACloneOfAnXFSVolumeIsMountedBesideIt(t *testing.T) {
	for _, kind := range []volume.Capability{xfs(), ext4()} {
		for _, firstClone := range []bool{false, true} {
			e := newEnv(t)
			a, b := e.disk("pvc-a", kind), e.disk("pvc-b", kind)
			must(t, e.stage(a.stageRequest()))
			must(t, e.unstage(a, a.staging))
			b.lun.Content, b.lun.UUID, b.lun.FSSize = a.lun.Content, a.lun.UUID, a.lun.FSSize
			first, second := a, b
			if firstClone {
				first, second = b, a
			}
			for range 2 {
				must(t, e.stage(first.stageRequest()))
				must(t, e.stage(second.stageRequest()))
				must(t, e.unstage(second, second.staging))
				must(t, e.unstage(first, first.staging))
			}
			e.wantClean()
			if e.count("mkfs") != 1 {
				t.Errorf("the clone was formatted: %v", e)
			}
		}
	}
}

// crashAt kills the daemon at the first side effect of a kind.
func (e *env) crashAt(mode fakenode.Mode, what string, call func() error) {
	e.t.Helper()
	e.FaultMode, e.Trigger, e.TriggerCount = mode, what, 1
	err := call()
	e.Trigger = ""
	var p *op.PanicError
	if !e.Crashed || !errors.As(err, &p) {
		e.t.Fatalf("it was not killed at %s: %v, effects %v", what, err, e)
	}
}

func TestInterruptedFormatIsRetried(t *testing.T) {
	cases := map[string]func(e *env, v *vol){
		"killed before mkfs": func(e *env, v *vol) {
			e.crashAt(fakenode.CrashBefore, "mkfs", func() error { return e.stage(v.stageRequest()) })
		},
		"killed in mkfs": func(e *env, v *vol) {
			e.crashAt(fakenode.CrashBefore, "mkfs", func() error { return e.stage(v.stageRequest()) })
			v.lun.Content = fakenode.UnknownData
		},
		"node reset in mkfs": func(e *env, v *vol) {
			e.crashAt(fakenode.CrashBefore, "mkfs", func() error { return e.stage(v.stageRequest()) })
			v.lun.Content = fakenode.UnknownData
			e.Reboot()
		},
		"another node, after an unstage": func(e *env, v *vol) {
			e.crashAt(fakenode.CrashBefore, "mkfs", func() error { return e.stage(v.stageRequest()) })
			v.lun.Content, v.context[volume.KeyFormat] = fakenode.UnknownData, string(volume.FormatNever)
			e.Reboot()
			e.loseState()
		},
		"killed after mkfs": func(e *env, v *vol) {
			e.crashAt(fakenode.CrashAfter, "mkfs", func() error { return e.stage(v.stageRequest()) })
		},
		"killed after the mount": func(e *env, v *vol) {
			e.crashAt(fakenode.CrashAfter, "mount", func() error { return e.stage(v.stageRequest()) })
		},
		"mkfs failed late": func(e *env, v *vol) {
			e.FaultMode, e.Trigger, e.TriggerCount = fakenode.FailAfter, "mkfs", 1
			if err := e.stage(v.stageRequest()); !errors.Is(err, fakenode.ErrInjected) {
				e.t.Fatal(err)
			}
			e.Trigger = ""
		},
		"the daemon ended in mkfs": func(e *env, v *vol) {
			e.abandonStage(v)
			must(e.t, e.call(e.s.Drain))
			e.UnblockTool = nil
			if len(e.Sessions) != 0 {
				e.t.Error("the failed stage has left a session")
			}
		},
	}
	for name, cut := range cases {
		for _, kind := range []volume.Capability{ext4(), xfs()} {
			t.Run(name+"/"+kind.FSType, func(t *testing.T) {
				e := newEnv(t)
				v := e.disk("pvc-1", kind)
				cut(e, v)
				e.start()
				must(t, e.stage(v.stageRequest()))
				if v.lun.Content != kind.FSType {
					t.Errorf("the disk holds %q", v.lun.Content)
				}
				if v.lun.Mark != "" {
					t.Error("the mounted disk has the mark")
				}
				// It is formatted once and never again.
				v.lun.UUID = "precious"
				must(t, e.unstage(v, v.staging))
				must(t, e.stage(v.stageRequest()))
				if v.lun.UUID != "precious" {
					t.Error("it was formatted twice")
				}
				must(t, e.unstage(v, v.staging))
				e.wantClean()
			})
		}
	}
}

// abandonStage starts a stage and abandons the call while mkfs or fsck runs. The tool keeps waiting
// for e.UnblockTool.
func (e *env) abandonStage(v *vol) {
	e.t.Helper()
	e.UnblockTool, e.ToolStarted = make(chan struct{}), make(chan struct{}, 2)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() { <-e.ToolStarted; cancel() }()
	if err := e.s.Stage(ctx, v.stageRequest()); !errors.Is(err, context.Canceled) {
		e.t.Fatal(err)
	}
}

// Checking a large filesystem can exceed the orchestrator's timeout.
func TestMkfsAndCheckOutliveTheirCaller(t *testing.T) {
	for tool, content := range map[string]string{"mkfs": "", "fsck": "ext4"} {
		t.Run(tool, func(t *testing.T) {
			e := newEnv(t)
			v := e.disk("pvc-1", ext4())
			v.lun.Content = content
			e.abandonStage(v)
			if running := e.s.operations.Running(); len(running) != 1 || running[0].Overdue {
				t.Errorf("operations are %+v", running)
			}
			wantKind(t, e.stage(v.stageRequest()), fault.Busy)
			wantKind(t, e.unstage(v, v.staging), fault.Busy)
			close(e.UnblockTool)
			must(t, e.call(e.s.operations.Drain))
			e.wantClean()
			must(t, e.stage(v.stageRequest()))
			if v.lun.Content != "ext4" || e.count("mkfs")+e.count("fsck") > 2 {
				t.Errorf("the disk holds %q, effects %v", v.lun.Content, e)
			}
		})
	}
}

func TestAFilesystemThatAnotherNodeMadeSinceIsKept(t *testing.T) {
	for _, damaged := range []bool{false, true} {
		e := newEnv(t)
		v := e.disk("pvc-1", ext4())
		e.crashAt(fakenode.CrashBefore, "mkfs", func() error { return e.stage(v.stageRequest()) })
		e.Reboot()
		e.start()
		v.lun.UUID, v.lun.Damaged = "precious", damaged
		v.lun.Content = "xfs"
		wantKind(t, e.stage(v.stageRequest()), fault.Precondition, "type xfs")
		v.lun.Content = "ext4"
		if err := e.stage(v.stageRequest()); (err != nil) != damaged {
			t.Errorf("damaged %v: %v", damaged, err)
		}
		if v.lun.UUID != "precious" || e.count("mkfs") != 1 {
			t.Errorf("it was formatted: %v", e)
		}
	}
}

func TestRawDataIsNotMistakenForAnInterruptedFormat(t *testing.T) {
	for _, elsewhere := range []bool{false, true} {
		e := newEnv(t)
		v := e.disk("pvc-1", ext4())
		e.crashAt(fakenode.CrashBefore, "mkfs", func() error { return e.stage(v.stageRequest()) })
		e.start()
		raw := *v
		raw.cap = block()
		if elsewhere {
			raw.staging = e.path("staging/raw")
		}
		must(t, e.stage(raw.stageRequest()))
		v.lun.Content = fakenode.UnknownData // a workload's raw data
		if elsewhere {
			must(t, e.unstage(&raw, raw.staging))
		} else {
			e.Reboot()
			e.start()
		}
		wantKind(t, e.stage(v.stageRequest()), fault.Precondition, "unknown data")
		if v.lun.Content != fakenode.UnknownData {
			t.Error("the workload's data were formatted")
		}
	}
}

func TestAFormatThatDidNothingIsForgotten(t *testing.T) {
	e := newEnv(t)
	v := e.disk("pvc-1", ext4())
	e.FaultMode, e.Trigger, e.TriggerCount = fakenode.FailBefore, "mkfs", 1
	if err := e.stage(v.stageRequest()); !errors.Is(err, fakenode.ErrInjected) {
		t.Fatal(err)
	}
	e.Trigger = ""
	e.wantClean()
}

func TestAMissingMkfsWritesNothing(t *testing.T) {
	for _, content := range []string{"", fakenode.UnknownData} {
		e := newEnv(t)
		v := e.disk("pvc-1", xfs())
		if e.LacksMkfs, v.lun.Content = true, content; content != "" {
			v.lun.Mark = v.lun.Serial // another node's mkfs was interrupted
		}
		want := v.lun.Mark
		wantKind(t, e.stage(v.stageRequest()), fault.Unavailable, "not found")
		if v.lun.Mark != want || e.count("mark") != 0 {
			t.Errorf("a disk with %q has the mark %q after %d writes, want %q after none", content, v.lun.Mark, e.count("mark"), want)
		}
	}
}

func TestAFormatThatIsDoneIsForgottenWhenTheMountFails(t *testing.T) {
	e := newEnv(t)
	v := e.disk("pvc-1", ext4())
	e.FaultMode, e.Trigger, e.TriggerCount = fakenode.FailBefore, "mount", 1
	if err := e.stage(v.stageRequest()); !errors.Is(err, fakenode.ErrInjected) {
		t.Fatal(err)
	}
	e.Trigger = ""
	e.wantClean()
	must(t, e.stage(v.stageRequest()))
	if e.count("mkfs") != 1 {
		t.Errorf("mkfs ran again: %v", e)
	}
}
