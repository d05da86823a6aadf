package controller_test

import (
	"context"
	"net/netip"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/orphan"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestReconcileKeepsExportsOfAnotherParent(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		e.MustPublish(rig.To(e.MustCreate(rig.Request("v", protocol)), rig.NodeA))
		rig.Must(t, e.ZFS().Create(t.Context(), zfs.Spec{Name: "tank/second"}))
		e.Config.Pools[0].Parent = "tank/second"
		e.Start()
		rig.Must(t, e.Reconcile(t.Context()))
		e.WantOpened(rig.Opening(protocol, rig.NodeA))
		rig.Must(t, e.ZFS().Inherit(t.Context(), rig.Parent+"/v", "tarn:node.worker-a"))
		rig.Must(t, e.Reconcile(t.Context()))
		e.WantOpened()
	})
}

// sharedInstance is an instance that a daemon with other parents holds.
type sharedInstance struct{}

func (sharedInstance) Admit(string) error  { return nil }
func (sharedInstance) CheckParents() error { return fault.New(fault.Precondition, "other pools") }
func (sharedInstance) Close() error        { return nil }

// The volume of such an export may be on a pool of the other daemon that is not imported.
func TestOrphansKeepExportsOfAnotherDaemon(t *testing.T) {
	e := rig.New(t, func(c *controller.Config) { c.Instance = sharedInstance{} })
	e.MustPublish(rig.To(e.MustCreate(rig.Request("v", volume.NFS)), rig.NodeA))
	rig.Must(t, e.StrayExport(e.ExportFiles()[0], rig.StrayUUID))
	list, err := e.NewFinder(e.Node).List(t.Context())
	rig.Must(t, err)
	if len(list) != 1 || list[0].Removal != orphan.RemovalForeign || !strings.Contains(list[0].Why, "other pools") {
		t.Errorf("the orphans are %+v", list)
	}
}

// busyHost cannot unmount, and records whose NFS state a release must keep.
type busyHost struct {
	pool.Host
	alive []netip.Addr
}

func (*busyHost) Unmount(context.Context, string) error { return zfs.ErrBusy }

func (h *busyHost) ReleaseFilesystem(_ context.Context, _ string, alive []netip.Addr) error {
	h.alive = alive
	return fault.New(fault.Precondition, "a client has a file open")
}

func TestDeleteKeepsNFSStateOfAnotherInstance(t *testing.T) {
	h := &busyHost{}
	e := rig.New(t, func(c *controller.Config) { h.Host, c.Host = c.Host, h })
	v := e.MustCreate(rig.Request("v", volume.NFS))
	rig.Must(t, e.ForeignExport("/tank/second/w", "192.0.2.21"))
	rig.WantKind(t, e.Delete(t.Context(), v.ID), fault.Precondition)
	if len(h.alive) != 1 || h.alive[0].String() != "192.0.2.21" {
		t.Errorf("the release keeps the state of %v", h.alive)
	}
}
