package fakenode

import (
	"errors"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// oneGrant serves one zvol to one node.
type oneGrant struct{ device, node string }

func (g *oneGrant) Plug(_, node string, c chap.Credentials) (string, bool, error) {
	if node != g.node || c.Password != "secret" {
		return "", false, fault.New(fault.Precondition, "%s has no access", node)
	}
	return g.device, false, nil
}

func TestCableUsesTheZvolWhileItIsGranted(t *testing.T) {
	const zvol, size = storage.Parent + "/a", 64 << 20
	ctx, host := t.Context(), storage.New(t)
	node := NewConnected(t, host, "worker-1", "192.0.2.21")
	grant := &oneGrant{device: "/dev/zvol/" + zvol, node: "worker-1"}
	node.CableServer = grant
	cable := Cable{Initiator: Initiator{node}}
	target, _, err := cable.Parse(CableContact("192.0.2.10:4420", strings.Repeat("a", 32), volume.CHAPDerived))
	if err := errors.Join(err, host.ZFS().Create(ctx, zfs.Spec{Name: zvol, VolumeBytes: size, Thin: true})); err != nil {
		t.Fatal(err)
	}
	if _, err := cable.Attach(ctx, target, nil); !errors.Is(err, fault.Precondition) {
		t.Errorf("without credentials: %v", err)
	}
	d, err := cable.Attach(ctx, target, &chap.Credentials{Password: "secret"})
	if err != nil {
		t.Fatal(err)
	}
	if got, err := node.SizeBytes(d.Path); got != size || err != nil {
		t.Errorf("the disk has %d bytes: %v", got, err)
	}
	grant.node = "worker-2"
	if err := cable.Reachable(ctx, target); !errors.Is(err, fault.Unavailable) {
		t.Errorf("after the grant was revoked: %v", err)
	}
}
