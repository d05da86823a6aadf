package node

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakenode"
)

// dirtyReader returns a write-protected volume whose journal needs a replay.
func (e *env) dirtyReader() *vol {
	v := e.disk("pvc-1", with(ext4(), volume.MultiNodeReaderOnly))
	v.lun.Content, v.lun.WriteProtected, v.lun.DirtyJournal = "ext4", true, true
	v.context[volume.KeyReadOnly] = "true"
	return v
}

func TestOnlyADirtyFilesystemGetsAnOverlay(t *testing.T) {
	for dirty, want := range map[bool]int{false: 0, true: 1} {
		e := newEnv(t)
		v := e.dirtyReader()
		v.lun.DirtyJournal = dirty
		second := v.stageRequest()
		second.StagingPath = e.path("staging/second")
		for range 2 {
			must(t, e.stage(v.stageRequest()))
			must(t, e.stage(second))
		}
		if e.count("overlay") != want || len(e.Superblocks) != 1 {
			t.Errorf("dirty %v: %d filesystems after %v", dirty, len(e.Superblocks), e)
		}
		must(t, e.unstage(v, second.StagingPath))
		e.loseState()
		must(t, e.unstage(v, v.staging))
		e.wantClean()
	}
}

func TestAJournalThatCannotBeReplayedIsAnError(t *testing.T) {
	e := newEnv(t)
	v := e.dirtyReader()
	e.FaultMode, e.Trigger, e.TriggerCount = fakenode.FailAfter, "overlay", 1
	wantKind(t, e.stage(v.stageRequest()), fault.Precondition, "journal", "dm_snapshot", "writable once")
	e.wantClean()
}

func TestAnOverlayOfALostDiskIsReplaced(t *testing.T) {
	e := newEnv(t)
	v := e.dirtyReader()
	must(t, e.stage(v.stageRequest()))
	e.DropSession(v.key)
	must(t, e.stage(v.stageRequest()))
	if e.count("overlay") != 2 {
		t.Errorf("effects: %v", e)
	}
	e.DropSession(v.key)
	must(t, e.unstage(v, v.staging))
	e.wantClean()
}

func TestReplayAndRootSurviveACrashAtEveryStep(t *testing.T) {
	root := volume.Root{UID: 1000, GID: 2000, Mode: 0o2770}
	for _, reader := range []bool{false, true} {
		for _, mode := range []fakenode.Mode{fakenode.CrashBefore, fakenode.CrashAfter} {
			for k, hit := 1, true; hit; k++ {
				e := newEnv(t)
				v := e.disk("pvc-2", ext4())
				if reader {
					v = e.dirtyReader()
				}
				v.context[volume.KeyRoot] = root.String()
				e.FaultMode, e.FaultAt, hit = mode, k, false
				for _, call := range []func() error{
					func() error { return e.stage(v.stageRequest()) },
					func() error { return e.unstage(v, v.staging) },
				} {
					err := call()
					if e.Crashed {
						hit = true
						e.start()
						err = call()
					}
					must(t, err)
				}
				if (v.lun.Root == root) == reader {
					t.Errorf("step %d, reader %v: the root is %v", k, reader, v.lun.Root)
				}
				e.wantClean()
			}
		}
	}
}

func TestSweepRemovesAnOrphanedOverlayOnceItIsUnmounted(t *testing.T) {
	e := newEnv(t)
	v := e.dirtyReader()
	must(t, e.stage(v.stageRequest()))
	e.loseState()
	e.sweep()
	if e.count("remove overlay") != 0 || len(e.Sessions) != 1 {
		t.Fatalf("the sweep touched a mounted volume: %v", e)
	}
	must(t, e.s.mounter.Unmount(t.Context(), v.staging))
	e.sweep()
	e.wantClean()
}
