package csi

import (
	"context"
	"maps"
	"net/netip"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/protobuf/proto"

	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/datapath/attach/nfs"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/node"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestNodeInfo(t *testing.T) {
	id := volume.NodeID{Name: "worker-1", Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.21")}}
	service, err := node.New(node.Config{
		NodeID: id, StateDir: t.TempDir(), Attachers: map[string]attach.Attacher{volume.NFS: nfs.New(nil)},
		Mounter: mount.New(nil), Filesystems: mount.NewFilesystems(nil), Host: node.NewTools(nil),
	})
	if err != nil {
		t.Fatal(err)
	}
	n := &Node{Node: service}
	got, err := n.NodeGetInfo(t.Context(), nil)
	if err != nil || !proto.Equal(got, &csi.NodeGetInfoResponse{NodeId: id.String()}) {
		t.Errorf("%v, %v", got, err)
	}
	n.MaxVolumes, n.Topology = 40, map[string]string{"example.com/zone": "z1"}
	got, err = n.NodeGetInfo(t.Context(), nil)
	if err != nil || got.GetMaxVolumesPerNode() != 40 || !maps.Equal(got.GetAccessibleTopology().GetSegments(), n.Topology) {
		t.Errorf("%v, %v", got, err)
	}
	n.Topology = nil
	for zone, want := range map[string]map[string]string{"": nil, "a": {volume.ZoneKey: "a"}} {
		n.Zone = func(context.Context) (string, error) { return zone, nil }
		if got, err = n.NodeGetInfo(t.Context(), nil); err != nil || !maps.Equal(got.GetAccessibleTopology().GetSegments(), want) {
			t.Errorf("zone %q: %v, %v", zone, got, err)
		}
	}
	n.Zone = func(context.Context) (string, error) { return "", context.DeadlineExceeded }
	if got, err = n.NodeGetInfo(t.Context(), nil); err == nil {
		t.Errorf("the node registers as %v although its zone is unknown", got)
	}
}

// The node must advertise exactly the RPCs that it implements.
func TestNodeCapabilities(t *testing.T) {
	want := map[csi.NodeServiceCapability_RPC_Type]bool{
		csi.NodeServiceCapability_RPC_STAGE_UNSTAGE_VOLUME:     true,
		csi.NodeServiceCapability_RPC_GET_VOLUME_STATS:         true,
		csi.NodeServiceCapability_RPC_EXPAND_VOLUME:            true,
		csi.NodeServiceCapability_RPC_SINGLE_NODE_MULTI_WRITER: true,
		csi.NodeServiceCapability_RPC_GET_VOLUME_HEALTH:        true,
		csi.NodeServiceCapability_RPC_GET_STORAGE_HEALTH:       true,
	}
	r, err := (&Node{}).NodeGetCapabilities(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	got := map[csi.NodeServiceCapability_RPC_Type]bool{}
	for _, c := range r.GetCapabilities() {
		got[c.GetRpc().GetType()] = true
	}
	if !maps.Equal(got, want) || len(r.GetCapabilities()) != len(want) {
		t.Errorf("got %v", r)
	}
}
