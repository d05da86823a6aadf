package node

import (
	"errors"
	"fmt"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/test/fake/fakenode"
)

// TestKilledAtEveryStep kills the daemon before and after each side effect in a volume's
// lifecycle. It restarts the daemon, with or without a reboot, and retries the interrupted
// call. The retry must succeed, and the unstage must leave nothing behind.
func TestKilledAtEveryStep(t *testing.T) {
	for kind := range volumes {
		for _, readOnly := range []bool{false, true} {
			if readOnly && kind != "block" && kind != "ext4" {
				continue // the same steps
			}
			for _, mode := range []fakenode.Mode{fakenode.CrashBefore, fakenode.CrashAfter} {
				for _, reboot := range []bool{false, true} {
					t.Run(fmt.Sprintf("%s/readonly=%v/mode=%d/reboot=%v", kind, readOnly, mode, reboot), func(t *testing.T) {
						t.Parallel()
						for k := 1; killedAt(t, kind, readOnly, mode, reboot, k); k++ {
							if k > 60 {
								t.Fatal("it does not end")
							}
						}
					})
				}
			}
		}
	}
}

// killedAt runs one volume lifecycle and kills the daemon at step k. It reports whether that
// step exists.
func killedAt(t *testing.T, kind string, readOnly bool, mode fakenode.Mode, reboot bool, k int) bool {
	e := newEnv(t)
	v := volumes[kind](e)
	target := e.path("pods/uid1/mount")
	publish := v.publishRequest(target)
	publish.ReadOnly = readOnly
	e.FaultMode, e.FaultAt = mode, k
	killed := false
	try := func(call func() error) {
		t.Helper()
		err := call()
		if e.Crashed {
			if _, ok := errors.AsType[*op.PanicError](err); !ok {
				t.Fatalf("step %d: got %v", k, err)
			}
			killed = true
			if reboot {
				e.Reboot()
			}
			e.start()
			err = call()
		}
		if err != nil {
			t.Fatalf("step %d, effects %v: %v", k, e, err)
		}
	}
	// After a reboot, the orchestrator starts again with Stage.
	try(func() error { return e.stage(v.stageRequest()) })
	try(func() error {
		if killed && reboot {
			must(t, e.stage(v.stageRequest()))
		}
		return e.publish(publish)
	})
	v.wantPublished(target, readOnly)
	if !v.isBlock() {
		e.wantLines(v.staging, 1)
	}
	try(func() error { return e.unpublish(v, target) })
	e.wantLines(target, 0)
	e.wantNoPath(target)
	try(func() error { return e.unstage(v, v.staging) })
	e.wantClean()
	if v.lun != nil && !v.isBlock() && v.lun.Content == fakenode.UnknownData {
		t.Errorf("step %d: the disk is left half formatted", k)
	}
	return killed
}

// TestKilledAndNotRepeated tears the volume down without retrying the interrupted call, as
// an orchestrator does after a pod is deleted.
func TestKilledAndNotRepeated(t *testing.T) {
	for kind := range volumes {
		for _, mode := range []fakenode.Mode{fakenode.CrashBefore, fakenode.CrashAfter, fakenode.FailBefore, fakenode.FailAfter} {
			t.Run(fmt.Sprintf("%s/mode=%d", kind, mode), func(t *testing.T) {
				t.Parallel()
				for k, hit := 1, true; hit; k++ {
					e := newEnv(t)
					v := volumes[kind](e)
					target := e.path("pods/uid1/mount")
					e.FaultMode, e.FaultAt = mode, k
					err := e.stage(v.stageRequest())
					if err == nil {
						err = e.publish(v.publishRequest(target))
					}
					hit = err != nil
					e.start()
					must(t, e.unpublish(v, target))
					must(t, e.unstage(v, v.staging))
					e.wantNoPath(target)
					e.wantClean()
				}
			})
		}
	}
}
