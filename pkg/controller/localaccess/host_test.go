package localaccess_test

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/localaccess"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/datapath/local/fence"
	"github.com/tarn-csi/tarn/pkg/datapath/local/grant"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// host is a controller whose machine also runs the node rig.NodeA. It implements localaccess.Machine.
type host struct {
	*rig.MovableHost
	local        *localaccess.Local
	node         io.Closer
	id, obstacle string
	kernel       string
	// mounted is the zvol from which a filesystem is mounted.
	mounted string
	// pods has the user of each volume.
	pods map[string][]string
	// readers have all volumes open.
	readers []string
	// searchErr is the error of Users.
	searchErr error
	// dirtyBytes is the size of the mapped writes that the dataset has not yet stored. noise makes ZFS count refusals anyway.
	dirtyBytes int64
	noise      bool
}

func newHost(t *testing.T, change ...func(*controller.Config)) *host {
	h := &host{id: "first", kernel: oldKernel, pods: map[string][]string{}}
	h.local = &localaccess.Local{Grants: grant.Store{Dir: t.TempDir()}, Machine: h}
	h.MovableHost = rig.NewMovableHost(t, append(change, func(c *controller.Config) { c.Local = h.local })...)
	var err error
	h.node, err = h.local.Grants.Announce(rig.NodeA)
	rig.Must(t, err)
	t.Cleanup(func() { _ = h.node.Close() }) // the test may have closed it
	return h
}

func (h *host) ID() (string, error)                                 { return h.id, nil }
func (h *host) Obstacle(volume.Kind) string                         { return h.obstacle }
func (h *host) KernelRelease() (string, error)                      { return h.kernel, nil }
func (h *host) HasFilesystem(zvol string) (bool, error)             { return zvol == h.mounted, nil }
func (*host) PrepareDisk(context.Context, grant.Grant, int64) error { return nil }
func (h *host) Writers(_ context.Context, g grant.Grant) ([]string, error) {
	return h.pods[g.VolumeID], nil
}

func (h *host) Users(_ context.Context, g grant.Grant) ([]string, error) {
	return slices.Concat(h.pods[g.VolumeID], h.readers), h.searchErr
}

func (h *host) FormerReaders(context.Context, []string) ([]string, error) { return h.readers, nil }

func (h *host) Release(_ context.Context, g grant.Grant) error {
	if users := h.pods[g.VolumeID]; users != nil {
		return fence.InUseError(g, users)
	}
	return h.local.Grants.Remove(g.VolumeID, func() error { return nil })
}

func (h *host) Flush(g grant.Grant) (wasRefused bool, _ error) {
	const step = 1 << 20
	for h.dirtyBytes > 0 && h.Pool.Write(g.Dataset, step) == nil {
		h.dirtyBytes -= step
	}
	return h.dirtyBytes > 0 || h.noise, nil
}

func (h *host) Evict(ctx context.Context, g grant.Grant) error {
	delete(h.pods, g.VolumeID)
	return h.Release(ctx, g)
}

const (
	volumeID = "tank/near"
	dataset  = rig.Parent + "/near"
	pod      = "pod shop/db-0"
)

func (h *host) create(protocol string, pairs ...string) volume.Volume {
	r := rig.With(rig.Request("near", protocol), "localAccess", "true")
	for pair := range slices.Chunk(pairs, 2) {
		r = rig.With(r, pair[0], pair[1])
	}
	return h.MustCreate(r)
}

// startPod publishes a new volume locally, and gives it a user.
func (h *host) startPod(protocol string) volume.Volume {
	h.T.Helper()
	v := h.create(protocol)
	h.MustPublish(rig.To(v, rig.NodeA))
	h.wantWay(report.WayLocal, "is the storage host")
	h.pods[v.ID] = []string{pod}
	return v
}

func (h *host) unpublish() { h.T.Helper(); rig.Must(h.T, h.Unpublish(h.T.Context(), volumeID, "")) }

func (h *host) loseGrant() {
	rig.Must(h.T, h.local.Grants.Remove(volumeID, func() error { return nil }))
}

// wantWay also checks that the volume has either a grant or an export.
func (h *host) wantWay(way, reason string) {
	h.T.Helper()
	list, err := h.Observer().Inventory(h.T.Context())
	_, isGranted, grantErr := h.local.Grants.Get(volumeID)
	rig.Must(h.T, errors.Join(err, grantErr))
	e := list[slices.IndexFunc(list, func(e report.Entry) bool { return e.ID == volumeID })]
	if e.Access.Way != way || !strings.Contains(e.Access.Reason, reason) || isGranted != (way == report.WayLocal) || len(e.Clients) > 0 != (way == report.WayNetwork) || len(e.Conditions) > 0 {
		h.T.Errorf("got %+v and granted=%t, want %q because of %q", e, isGranted, way, reason)
	}
}

func (h *host) wantOwnSync(want string) {
	h.T.Helper()
	d, err := h.Pool.Get(h.T.Context(), dataset)
	if got, _ := d.Own("sync"); got != want || err != nil {
		h.T.Errorf("the zvol's own sync is %q, want %q: %v", got, want, err)
	}
}
