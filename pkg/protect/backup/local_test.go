package backup

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/localaccess"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/datapath/local/grant"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakebackup"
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
	localaccess.Machine
	grants grant.Store
}

func (podlessMachine) ID() (string, error)                                    { return "machine", nil }
func (podlessMachine) ImportID(string) (string, error)                        { return "import", nil }
func (podlessMachine) Obstacle(volume.Kind) string                            { return "" }
func (podlessMachine) Flush(grant.Grant) (bool, error)                        { return false, nil }
func (podlessMachine) Writers(context.Context, grant.Grant) ([]string, error) { return nil, nil }
func (podlessMachine) Users(context.Context, grant.Grant) ([]string, error)   { return nil, nil }

func (m podlessMachine) Release(_ context.Context, g grant.Grant) error {
	return m.grants.Remove(g.VolumeID, func() error { return nil })
}

// hostWithLocalAccess runs the node NodeA on the storage host.
func hostWithLocalAccess(t *testing.T, isOnlyWay bool) (*host, *localaccess.Local) {
	grants := grant.Store{Dir: t.TempDir()}
	node, err := grants.Announce(rig.NodeA)
	rig.Must(t, err)
	t.Cleanup(func() { rig.Must(t, node.Close()) })
	local := &localaccess.Local{IsOnlyWay: isOnlyWay, Grants: grants, Machine: podlessMachine{grants: grants}}
	return newHost(t, rig.WithKMS(t), func(c *controller.Config) { c.Local = local }), local
}

// wantParent backs up a change, and requires that restic gets a parent.
func (h *host) wantParent(when string, wantsWrittenFile bool) {
	h.T.Helper()
	parent := h.parentOfRun()
	wantEqual(h.T, "a parent is used "+when, parent.ID != "", true)
	wantEqual(h.T, "the written file is named "+when, slices.Contains(parent.Written, fakebackup.FileInode), wantsWrittenFile)
}

func TestZFSNamesTheWrittenFilesOnlyAfterALocalWriter(t *testing.T) {
	for name, c := range map[string]struct {
		node                                  string
		isLocalOnly, isReadOnly, isLocalWrite bool
	}{
		"localAccess":    {node: rig.NodeA, isLocalWrite: true},
		"localOnly":      {node: rig.NodeA, isLocalOnly: true, isLocalWrite: true},
		"a local reader": {node: rig.NodeA, isReadOnly: true},
		"another node":   {node: rig.NodeB},
	} {
		t.Run(name, func(t *testing.T) {
			h, local := hostWithLocalAccess(t, c.isLocalOnly)
			v := h.create("a", nfs, "localAccess", strconv.FormatBool(!c.isLocalOnly))
			request := rig.To(v, c.node)
			request.ReadOnly = c.isReadOnly
			h.MustPublish(request)
			h.run().ok()
			h.wantParent("at first", c.isLocalWrite)

			rig.Must(t, h.Unpublish(t.Context(), v.ID, ""))
			local.IsOnlyWay = false
			h.restart()
			h.MustPublish(rig.To(v, rig.NodeB))
			h.wantParent("after the move", c.isLocalWrite)
			wantEqual(t, "the volume is idle", h.run("a").ok().Backups[0].Unchanged, true)
		})
	}
}

func TestEachDoubtReadsAllFilesOfALocalWriter(t *testing.T) {
	for name, doubt := range map[string]func(*host){
		"lost bookmark":  (*host).dropBookmark,
		"other bookmark": func(h *host) { rig.Must(h.T, h.misplaceBookmark(h.T.Context())) },
		"receive":        func(h *host) { h.zfs.Received.Last = map[string]int64{"/csi/a": 1 << 60} },
		"failed stream":  func(h *host) { h.zfs.SendErr = errors.New("damaged") },
		"unsafe stream":  func(h *host) { h.zfs.EncryptedErr = errors.New("too old") },
		"promotion":      func(h *host) { h.pool().SetRole(record.Role{Revision: 1, Lineage: record.Lineage{Generation: 1}}) },
	} {
		t.Run(name, func(t *testing.T) {
			h, _ := hostWithLocalAccess(t, false)
			h.MustPublish(rig.To(h.create("a", nfs, "localAccess", "true", "encryption", "on"), rig.NodeA))
			h.run().ok()
			h.wantParent("before the doubt", true)
			doubt(h)
			saves := len(h.repo.Parents)
			wantEqual(t, "the parent", h.parentOfRun().ID, "")
			wantEqual(t, "the number of saves", len(h.repo.Parents), saves+1)
			h.zfs.SendErr, h.zfs.EncryptedErr, h.zfs.Received.Last = nil, nil, nil
			h.wantParent("after the doubt", true)
		})
	}
}
