package controller_test

import (
	"context"
	"path"
	"slices"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/volume"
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
	h := newKeyedHost(t)
	mounts := &newMounts{Host: h.cfg.Host}
	h.cfg.Host = mounts
	h.start()
	h.create(request("empty", volume.NFS))
	h.create(from(request("clone", volume.NFS), ofVolume("tank/empty")))
	h.create(full(request("copy", volume.NFS), ofVolume("tank/empty")))
	h.create(keyedRequest("encrypted", ""))
	if want := []string{"empty", "clone"}; !slices.Equal(mounts.names, want) {
		t.Errorf("MountNew mounted %q, want %q", mounts.names, want)
	}
}
