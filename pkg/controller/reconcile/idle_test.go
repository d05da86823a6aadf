package reconcile_test

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakelio"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// passwordReads runs a reconcile, and counts how often it reads the password of the host's only ACL.
// It also returns the path of that attribute. after is called after the first read.
func (h idleHost) passwordReads(after func(attribute string)) (reads int32, attribute string) {
	h.t.Helper()
	var count atomic.Int32
	h.Writes.Observe(func(o fakelio.Op) {
		if o.Name == "read" && path.Base(o.Path) == "password" && count.Add(1) == 1 {
			attribute = o.Path
			after(attribute)
		}
	})
	defer h.Writes.Observe(nil)
	rig.Must(h.t, h.Reconcile(h.t.Context()))
	return count.Load(), attribute
}

func (h idleHost) wantUntampered(attribute string) {
	h.t.Helper()
	if value, err := h.Configfs.Read(attribute); err != nil || value == "tampered" {
		h.t.Errorf("the password was not repaired: %v", err)
	}
}

func TestIdlePassReadsEachTargetOnce(t *testing.T) {
	h := newIdleHost(t)
	reads, attribute := h.passwordReads(func(string) {})
	if reads != 1 {
		t.Errorf("the target was read %d times", reads)
	}
	rig.Must(t, h.Configfs.Write(attribute, "tampered"))
	h.wantListing("after the password was changed", false)
	h.wantUntampered(attribute)
}

func TestTargetIsReadAgainInASlowPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newIdleHost(t, func(c *controller.Config) { c.Operation = time.Minute })
		h.queue.afterRead = func() { time.Sleep(11 * time.Second) }
		_, attribute := h.passwordReads(func(attribute string) { rig.Must(t, h.Configfs.Write(attribute, "tampered")) })
		h.wantUntampered(attribute)
	})
}

func TestTargetIsReadAgainAfterACall(t *testing.T) {
	h := newIdleHost(t)
	id, err := volume.ParseID(h.volume.ID)
	rig.Must(t, err)
	_, attribute := h.passwordReads(func(attribute string) {
		rig.Must(t, h.Pools().Change(op.Spec{What: "call"}, id).Do(t.Context(), func(context.Context) error {
			return h.Configfs.Write(attribute, "tampered")
		}))
	})
	h.wantUntampered(attribute)
}

// Parsing a volume takes dozens of allocations, so their number shows whether a pass parses again.
// The limit leaves room for the race detector, which makes sync.Pool drop items at random.
func TestIdlePassDoesLittleForAnUnpublishedVolume(t *testing.T) {
	const volumes, limit = 100, 20
	h := newIdleHost(t)
	allocations := func() float64 { return testing.AllocsPerRun(3, func() { h.wantListing("while idle", false) }) }
	before := allocations()
	for i := range volumes {
		h.MustCreate(rig.Request(fmt.Sprint("idle-", i), volume.NFS))
	}
	h.settle()
	if each := (allocations() - before) / volumes; each > limit {
		t.Errorf("each volume takes %.1f allocations, want at most %d", each, limit)
	}
}

// The original is in another pool, so the listing of the copy's pool stays cached.
func TestCachedVolumeStopsBeingADuplicate(t *testing.T) {
	h := newIdleHost(t)
	rig.Must(t, h.Pool.Make("tank/other"))
	rig.SecondPool(&h.Config)
	h.Start()
	h.Receive("v", "copy")
	rig.Must(t, h.Pool.Rename(t.Context(), rig.Parent+"/copy", "tank/other/copy"))
	h.queue.post("rename", rig.Parent+"/copy")
	isDuplicate := func() bool {
		rig.Must(t, h.Reconcile(t.Context()))
		return slices.ContainsFunc(h.Reconciler().Last().Pools, func(p report.Pool) bool {
			return strings.Contains(fmt.Sprint(p.Volumes), "same UUID")
		})
	}
	if !isDuplicate() {
		t.Fatal("the copy is not reported")
	}
	h.queue.post("inherit", rig.Parent+"/v")
	rig.Must(t, h.Unpublish(t.Context(), h.volume.ID, rig.NodeA))
	if isDuplicate() {
		t.Error("the copy is still reported after the original was unpublished")
	}
}
