package pool_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestAParentThatCannotBeClosedStillServes(t *testing.T) {
	var closed []string
	e := rig.New(t, func(c *controller.Config) {
		c.CloseParent = func(_ context.Context, dir string) error {
			closed = append(closed, dir)
			return errors.New("the pool is full")
		}
	})
	e.MustPublish(rig.To(e.MustCreate(rig.Request("files", "nfs")), rig.NodeA))
	rig.Must(t, e.Reconcile(t.Context()))
	if dir, _, _ := e.Config.Host.MountedAt(t.Context(), rig.Parent); len(closed) < 2 || !slices.Equal(slices.Compact(closed), []string{dir}) {
		t.Errorf("closed %q, want each reconcile to try %s", closed, dir)
	}
	if e.Reconciler().Last().Pools[0].CloseErr == nil {
		t.Error("the failure is not reported")
	}
}

func TestTheRootOfAZFSPoolStaysOpen(t *testing.T) {
	e := rig.New(t)
	e.Config.Pools = []pool.Config{{Name: "tank", Parent: zfs.PoolOf(rig.Parent), CHAP: volume.CHAPNone, Addresses: e.Config.Pools[0].Addresses}}
	e.Config.CloseParent = func(_ context.Context, dir string) error {
		t.Errorf("%s is closed", dir)
		return nil
	}
	e.Start()
	rig.Must(t, e.Reconcile(t.Context()))
	if _, isMounted, err := e.Config.Host.MountedAt(t.Context(), zfs.PoolOf(rig.Parent)); !isMounted {
		t.Fatalf("the parent is not mounted: %v", err)
	}
}

// mountedAtRoot has mounted every dataset as the root directory.
type mountedAtRoot struct{ pool.Host }

func (mountedAtRoot) MountedAt(context.Context, string) (string, bool, error) { return "/", true, nil }

func TestTheRootDirectoryStaysOpen(t *testing.T) {
	e := rig.New(t)
	e.Config.Host = mountedAtRoot{e.Config.Host}
	e.Config.CloseParent = func(_ context.Context, dir string) error {
		t.Errorf("%s is closed", dir)
		return nil
	}
	e.Start()
	rig.Must(t, e.Reconcile(t.Context()))
}
