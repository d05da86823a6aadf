package inprocess

import (
	"context"
	"slices"
	"sync"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakenode"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
	"github.com/tarn-csi/tarn/test/poll"
)

// The services have no code for this third disk protocol. The tables of this package run it beside
// NFS and iSCSI.
func init() { volume.AddProtocol(fakenode.CableProtocol) }

var (
	cableExt4 = use{name: "cable-ext4", fsType: "ext4",
		parameters: map[string]string{"protocol": "cable"},
		other:      map[string]string{"protocol": "cable", "zfs.volblocksize": "8K"}}
	cableBlock = use{name: "cable-block", block: true, multiNode: true,
		parameters: map[string]string{"protocol": "cable", "encryption": "on"},
		other:      map[string]string{"protocol": "iscsi", "encryption": "on"}}
)

// cableServer is the exporter of the cable protocol. It also plays the kernel, so its exports outlive
// the daemon.
type cableServer struct {
	mu      sync.Mutex
	exports map[string]export.Volume // by UUID
}

// withCable enables the cable protocol on the storage host and on the node.
func withCable() func(*Parts) { return new(cableServer).enable }

func (s *cableServer) enable(p *Parts) {
	initiator := p.Attachers[volume.ISCSI].(fakenode.Initiator)
	initiator.CableServer = s
	p.Exporters["cable"], p.Attachers["cable"] = s, fakenode.Cable{Initiator: initiator}
}

func (s *cableServer) Ensure(ctx context.Context, v export.Volume) error {
	if len(v.Grants) == 0 {
		return s.Remove(ctx, v.UUID)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.exports == nil {
		s.exports = map[string]export.Volume{}
	}
	s.exports[v.UUID] = v
	return nil
}

func (s *cableServer) Remove(_ context.Context, uuid string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.exports, uuid)
	return nil
}

func (s *cableServer) List(context.Context) ([]export.Status, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var list []export.Status
	for _, v := range s.exports {
		list = append(list, cableStatus(v))
	}
	return list, nil
}

func (s *cableServer) Status(_ context.Context, uuid string) (export.Status, bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v, exists := s.exports[uuid]
	return cableStatus(v), exists, nil
}

func cableStatus(v export.Volume) export.Status {
	status := export.Status{UUID: v.UUID, Source: v.Source, Complete: len(v.Grants) > 0}
	for _, g := range v.SortedGrants() {
		status.Clients = append(status.Clients, g.Node)
	}
	return status
}

func (*cableServer) Contact(_ context.Context, v export.Volume, c export.Client) (map[string]string, error) {
	return fakenode.CableContact(v.Portals[0].String(), v.UUID, c.CHAP), nil
}

func (*cableServer) Admits(s export.Status, g export.Grant) bool {
	return slices.Contains(s.Clients, g.Node)
}
func (*cableServer) Name(uuid string) string                               { return "plug-" + uuid }
func (*cableServer) ListForeign(context.Context) ([]export.Foreign, error) { return nil, nil }
func (*cableServer) Ready(context.Context) error                           { return nil }
func (*cableServer) Run(context.Context)                                   {}

// Plug implements fakenode.CableServer.
func (s *cableServer) Plug(uuid, node string, c chap.Credentials) (device string, readOnly bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.exports[uuid]
	for _, g := range v.Grants {
		if g.Node == node && g.CHAP != nil && *g.CHAP == c {
			return v.Source, g.ReadOnly, nil
		}
	}
	return "", false, fault.New(fault.Precondition, "node %s has no access to %s", node, uuid)
}

// publishedCable returns an orchestrator with a cable volume that is published to its node.
func publishedCable(t *testing.T) (*orchestrator, *cableServer) {
	t.Helper()
	server := new(cableServer)
	o := newOrchestrator(t, "cable", server.enable)
	o.must(o.make("v", o.parameters))
	server.want(t, 1)
	return o, server
}

func (s *cableServer) want(t *testing.T, exports int) []export.Status {
	t.Helper()
	list, err := s.List(t.Context())
	if err != nil || len(list) != exports {
		t.Fatalf("the exports are %v, want %d: %v", list, exports, err)
	}
	return list
}

func TestTwoNodesCannotMountOneCableDisk(t *testing.T) {
	o, _ := publishedCable(t)
	_, err := o.c.ControllerPublishVolume(t.Context(), &csi.ControllerPublishVolumeRequest{VolumeId: o.id, NodeId: OtherNodeID, VolumeCapability: o.use})
	o.wantCode(err, codes.FailedPrecondition)

	o.use.AccessMode.Mode = csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER
	o.wantCode(o.make("shared", o.parameters), codes.InvalidArgument)
}

func TestReconcileRestoresAndRemovesCableExports(t *testing.T) {
	o, server := publishedCable(t)
	uuid := server.want(t, 1)[0].UUID
	o.must(server.Remove(t.Context(), uuid))
	o.must(server.Ensure(t.Context(), export.Volume{UUID: volume.NewUUID(), Grants: []export.Grant{{Node: NodeName}}}))
	o.d.Restart()
	if got := server.want(t, 1)[0]; got.UUID != uuid || !slices.Equal(got.Clients, []string{NodeName}) {
		t.Errorf("the export is %+v, want that of volume %s", got, uuid)
	}
	o.must(o.stage())
}

// A damaged zvol could belong to any disk protocol.
func TestUnpublishFindsTheExporterOfADamagedDisk(t *testing.T) {
	for property, value := range map[string]string{volume.PropProtocol: "lost", volume.PropRequest: "{", volume.PropUUID: "lost"} {
		t.Run(property, func(t *testing.T) {
			o, server := publishedCable(t)
			o.must(o.d.Storage.Pool.Set(t.Context(), storage.Parent+"/v", zfs.Setting{Name: property, Value: value}))
			o.d.Restart()
			server.want(t, 1)
			// Without the UUID, the call is unavailable until the first reconcile has read every pool.
			poll.Retry(t, "the end of the publication", func() error {
				_, err := o.c.ControllerUnpublishVolume(t.Context(), &csi.ControllerUnpublishVolumeRequest{VolumeId: o.id, NodeId: NodeName + "@" + NodeAddress})
				return err
			})
			server.want(t, 0)
		})
	}
}
