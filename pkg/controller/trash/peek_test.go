package trash_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakezfs"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// watchSpace runs WatchSpace for one interval, and counts its calls that have one of the verbs.
func watchSpace(e *rig.Env, verbs ...string) int32 {
	var commands atomic.Int32
	e.Pool.Observe(func(c fakezfs.Call) {
		if slices.Contains(verbs, c.Verb) {
			commands.Add(1)
		}
	})
	defer e.Pool.Observe(nil)
	ctx, cancel := context.WithTimeout(e.T.Context(), 6*time.Second)
	defer cancel()
	e.Trash().WatchSpace(ctx, e.Pools().Find("tank"))
	return commands.Load()
}

func TestWatchSpaceRunsCommandsOnlyIfItMust(t *testing.T) {
	for name, c := range map[string]struct {
		prepare       func(e *rig.Env) error
		needsCommands bool
		// fill leaves the volumes less than the headroom.
		fill int64
	}{
		"a mounted parent": {func(*rig.Env) error { return nil }, false, 710 * rig.MiB},
		"an unmounted parent": {func(e *rig.Env) error {
			return errors.Join(e.Pool.UnmountByHand(rig.Parent), e.Pool.Put(rig.Parent, "canmount", "off"))
		}, true, 710 * rig.MiB},
		"a parent that reserves space for itself": {func(e *rig.Env) error {
			return e.Pool.Put(rig.Parent, "refreservation", fmt.Sprint(200*rig.MiB))
		}, true, 510 * rig.MiB},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := rig.New(t)
				limitParent(e, 1000*rig.MiB)
				e.Fill(rig.Request("live", volume.ISCSI), rig.MiB)
				e.PutInTrash("old", 200*rig.MiB)
				rig.Must(t, c.prepare(e))
				e.WantTrash("old")
				if n := watchSpace(e, "freeing", "get"); n > 0 != c.needsCommands {
					t.Errorf("with enough room, it ran %d commands", n)
				}
				rig.Must(t, e.Pool.Write(rig.Parent+"/live", c.fill))
				watchSpace(e)
				if left := e.Trash().List(t.Context()).Entries; len(left) > 0 {
					t.Errorf("without the headroom, the trash keeps %v", left)
				}
			})
		})
	}
}

// The search for a missing mount reads the whole mount table, which is slow with many NFS volumes.
func TestWatchSpaceDoesNotSearchForAnUnmountedParent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := rig.New(t)
		e.PutInTrash("old", rig.MiB)
		rig.Must(t, errors.Join(e.Pool.UnmountByHand(rig.Parent), e.Pool.Put(rig.Parent, "canmount", "off")))
		e.WantTrash("old")
		if n := watchSpace(e, "peekavailable"); n > 0 {
			t.Errorf("it searched the mount table %d times", n)
		}
	})
}
