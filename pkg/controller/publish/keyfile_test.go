package publish_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

var otherKey = chap.Key(strings.Repeat("o", chap.KeySize))

func restartWithFile(e *rig.Env, key chap.Key) {
	e.Config.ManagedKey, e.Config.MasterKey = false, key
	e.Start()
	rig.Must(e.T, e.Reconcile(e.T.Context()))
}

func publishedDisk(e *rig.Env) publish.Request {
	request := rig.To(e.MustCreate(rig.Request("disk", "iscsi")), rig.NodeA)
	e.MustPublish(request)
	return request
}

func TestAReplacedKeyFileLeavesPublishedDisksAlone(t *testing.T) {
	e := rig.New(t)
	key, disk := e.Config.MasterKey, publishedDisk(e)
	before := e.Opened()
	restartWithFile(e, otherKey)
	rig.WantKind(t, e.Publisher().MasterKeyError(), fault.Precondition, "another master key")
	if _, err := e.Publish(t.Context(), disk); err == nil || !slices.Equal(before, e.Opened()) {
		t.Fatalf("the publish returns %v, and the exports are %q", err, e.Opened())
	}
	e.MustPublish(rig.To(e.MustCreate(rig.Request("files", "nfs")), rig.NodeA))

	restartWithFile(e, key)
	e.MustPublish(disk)

	restartWithFile(e, otherKey)
	rig.Must(t, e.Unpublish(t.Context(), disk.VolumeID, rig.NodeA))
	rig.Must(t, e.Reconcile(t.Context()))
	e.MustPublish(disk)
}

func TestADiskOnTwoNodesCanLeaveALostKey(t *testing.T) {
	for property, restart := range map[string]func(*rig.Env, chap.Key){volume.PropKeyFile: restartWithFile, volume.PropMasterKey: restartManaged} {
		e := rig.New(t)
		restart(e, e.Config.MasterKey)
		request, shared := rig.Request("disk", "iscsi"), rig.AsBlock(volume.MultiNodeMultiWriter)
		request.Capabilities = []volume.Capability{shared}
		id, nodes := e.MustCreate(request).ID, []string{rig.NodeA, rig.NodeB}
		for _, node := range nodes {
			e.MustPublish(publish.Request{VolumeID: id, NodeID: node, Capability: shared})
		}
		restart(e, otherKey)
		rig.WantKind(t, e.Unpublish(t.Context(), id, rig.NodeA), fault.Precondition, "`zfs inherit "+property+" "+rig.Parent+"`")

		rig.Must(t, e.Config.ZFS.Inherit(t.Context(), rig.Parent, property))
		rig.Must(t, e.Reconcile(t.Context()))
		for _, node := range nodes {
			rig.Must(t, e.Unpublish(t.Context(), id, node))
		}
	}
}

func TestAKeyFileCanBeRotatedWhileNoDiskIsPublished(t *testing.T) {
	e := rig.New(t)
	key, disk := e.Config.MasterKey, publishedDisk(e)
	restartManaged(e, key)
	rig.Must(t, e.Unpublish(t.Context(), disk.VolumeID, rig.NodeA))
	restartWithFile(e, otherKey)
	e.MustPublish(disk)

	restartManaged(e, otherKey) // as on another host of the pool
	e.MustPublish(disk)
	restartWithFile(e, key)
	rig.WantKind(t, e.Publisher().MasterKeyError(), fault.Precondition, "another master key")
}

// Version 0.5.0 has left the fingerprint of a former Secret when a key file was rotated.
func TestAnUpgradeAcceptsTheKeyFileInUse(t *testing.T) {
	e := rig.New(t)
	disk := publishedDisk(e)
	rig.Must(t, e.Config.ZFS.Inherit(t.Context(), rig.Parent, volume.PropKeyFile))
	rig.Must(t, e.Pool.Put(rig.Parent, volume.PropMasterKey, otherKey.Fingerprint()))
	restartWithFile(e, e.Config.MasterKey)
	e.MustPublish(disk)
}

// fullParent cannot change the properties of the parent.
type fullParent struct{ pool.ZFS }

func (f fullParent) SetAll(ctx context.Context, name string, list []zfs.Setting) error {
	if name == rig.Parent {
		return zfs.ErrNoSpace
	}
	return f.ZFS.SetAll(ctx, name, list)
}

func TestAFullPoolServesItsDisksAfterAnUpgrade(t *testing.T) {
	for _, restart := range []func(*rig.Env, chap.Key){restartWithFile, restartManaged} {
		e := rig.New(t)
		key, disk := e.Config.MasterKey, publishedDisk(e)
		restart(e, key)
		rig.Must(t, e.Config.ZFS.Inherit(t.Context(), rig.Parent, volume.PropKeyFile))
		e.Config.ZFS = fullParent{e.Config.ZFS}
		restart(e, key)
		e.MustPublish(disk)
	}
}
