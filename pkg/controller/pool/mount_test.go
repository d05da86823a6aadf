package pool_test

import (
	"context"
	"path"
	"slices"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// newMounts records the calls of MountNew.
type newMounts struct {
	pool.Host
	names []string
}

func (n *newMounts) MountNew(ctx context.Context, dataset, dir string, atime bool) error {
	n.names = append(n.names, path.Base(dataset))
	return n.Host.MountNew(ctx, dataset, dir, atime)
}

// Full copies and encrypted volumes start under a temporary name. MountNew would not notice a
// mount that remains from that name.
func TestOnlyVolumesThatWereNeverRenamedUseMountNew(t *testing.T) {
	h := rig.NewKeyedHost(t)
	mounts := &newMounts{Host: h.Config.Host}
	h.Config.Host = mounts
	h.Start()
	h.MustCreate(rig.Request("empty", volume.NFS))
	h.MustCreate(rig.From(rig.Request("clone", volume.NFS), rig.OfVolume("tank/empty")))
	h.MustCreate(rig.FullCopy(rig.Request("copy", volume.NFS), rig.OfVolume("tank/empty")))
	h.MustCreate(rig.KeyedRequest("encrypted", ""))
	if want := []string{"empty", "clone"}; !slices.Equal(mounts.names, want) {
		t.Errorf("MountNew mounted %q, want %q", mounts.names, want)
	}
}
