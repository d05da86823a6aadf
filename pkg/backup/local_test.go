package backup

import (
	"context"
	"strconv"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/access"
	"github.com/tarn-csi/tarn/pkg/local/grant"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestRestoredDiskTakesItsSyncFromItsNextWriter(t *testing.T) {
	for parent, wasOnNetwork := range map[string]bool{"always": false, "standard": true, "disabled": false} {
		h := newHost(t)
		if v := h.create("a", iscsi, "localAccess", "true"); wasOnNetwork {
			h.MustPublish(rig.To(v, rig.NodeA))
		}
		h.run().ok()
		h = h.replacement()
		rig.Must(t, h.Pool.Put(rig.Parent, "sync", parent))
		h.restore(RestoreRequest{Scope: named("shop/a")}).ok()
		wantEqual(t, "the own sync", h.OwnProperties("a", "sync")["sync"], map[string]string{"disabled": "always"}[parent])
		wantEqual(t, "localAccess", h.volume("a").Policy.LocalAccess, true)
	}
}

// podlessMachine allows local access to filesystems, and never finds a user.
type podlessMachine struct {
	access.Machine
	grants grant.Store
}

func (podlessMachine) ID() (string, error)                 { return "machine", nil }
func (podlessMachine) ImportID(string) (string, error)     { return "import", nil }
func (podlessMachine) Obstacle(volume.Kind) string         { return "" }
func (podlessMachine) Users(grant.Grant) ([]string, error) { return nil, nil }

func (m podlessMachine) Release(_ context.Context, g grant.Grant) error {
	return m.grants.Remove(g.VolumeID, func() error { return nil })
}

func TestAllFilesAreReadAfterALocalWriter(t *testing.T) {
	for name, c := range map[string]struct {
		node                                 string
		isLocalOnly, isReadOnly, wantsParent bool
	}{
		"localAccess":    {node: rig.NodeA},
		"localOnly":      {node: rig.NodeA, isLocalOnly: true},
		"a local reader": {node: rig.NodeA, isReadOnly: true, wantsParent: true},
		"another node":   {node: rig.NodeB, wantsParent: true},
	} {
		t.Run(name, func(t *testing.T) {
			grants := grant.Store{Dir: t.TempDir()}
			node, err := grants.Announce(rig.NodeA)
			rig.Must(t, err)
			defer func() { rig.Must(t, node.Close()) }()
			local := &access.Local{IsOnlyWay: c.isLocalOnly, Grants: grants, Machine: podlessMachine{grants: grants}}
			h := newHost(t, func(c *controller.Config) { c.Local = local })
			v := h.create("a", nfs, "localAccess", strconv.FormatBool(!c.isLocalOnly))
			request := rig.To(v, c.node)
			request.ReadOnly = c.isReadOnly
			h.MustPublish(request)
			h.run().ok()
			wantEqual(t, "a parent is used", h.parentOfRun().ID != "", c.wantsParent)

			rig.Must(t, h.Unpublish(t.Context(), v.ID, ""))
			local.IsOnlyWay = false
			h.restart()
			h.MustPublish(rig.To(v, rig.NodeB))
			wantEqual(t, "a parent is used after the move", h.parentOfRun().ID != "", c.wantsParent)
			wantEqual(t, "the volume is idle", h.run("a").ok().Backups[0].Unchanged, true)
		})
	}
}
