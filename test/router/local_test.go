package router

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"

	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakekube"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

const nearby = anyPool + " localAccess=true"

// reportingHost has one pool with given limits. It returns the parameters of a new volume as its context.
type reportingHost struct {
	csi.UnimplementedControllerServer
	freeBytes int64
	limits    string
}

func (s *site) addReporting(pool string, freeBytes int64, limits string) {
	h, server := &reportingHost{freeBytes: freeBytes, limits: limits}, s.NewHost("host-"+pool, pool)
	s.Pool(pool).Labels = pairs("name=" + pool)
	csi.RegisterControllerServer(server.Calls, h)
	server.Start(directory.Online)
}

func (h *reportingHost) GetCapacity(ctx context.Context, _ *csi.GetCapacityRequest) (*csi.GetCapacityResponse, error) {
	return &csi.GetCapacityResponse{AvailableCapacity: h.freeBytes}, grpc.SetTrailer(ctx, metadata.Pairs("tarn-limits-bin", h.limits))
}

func (h *reportingHost) CreateVolume(_ context.Context, req *csi.CreateVolumeRequest) (*csi.CreateVolumeResponse, error) {
	v := &csi.Volume{VolumeId: req.GetParameters()["pool"] + "/" + req.GetName(), VolumeContext: req.GetParameters()}
	return &csi.CreateVolumeResponse{Volume: v}, nil
}

// claimOn returns the request for the claim of a pod on a node. Its zones prefer pool a, so no choice depends on luck.
func (s *site) claimOn(node, parameters string) *csi.CreateVolumeRequest {
	req, both := s.claim("data", parameters, "volume.kubernetes.io/selected-node="+node), []*csi.Topology{zone("east"), zone("west")}
	req.AccessibilityRequirements = &csi.TopologyRequirement{Requisite: both, Preferred: both}
	return req
}

func TestANewVolumeGoesNearItsPod(t *testing.T) {
	t.Parallel()
	s, long := newSite(t), strings.Repeat("node.", 40)+"example"
	hashed, err := volume.NodeName(long)
	must(t, err)
	s.addReporting("a", 100*gib, `{"LocalNodes": ["node-a"]}`)
	s.addReporting("b", 10*gib, `{"LocalNodes": ["node-b", "`+hashed+`"]}`)
	if v := s.startRouter().creates(s.claimOn("node-b", nearby), "b"); len(v.GetAccessibleTopology()) > 0 {
		t.Errorf("the volume is pinned: %v", v)
	}
	r := s.startZonedRouter()
	for node, pool := range map[string]string{"node-a": "a", "node-b": "b", long: "b", "worker": "a", "": "a"} {
		r.creates(s.claimOn(node, nearby), pool)
	}
	r.creates(s.claimOn("node-b", anyPool), "a")

	withAttributes := s.claimOn("node-b", anyPool)
	withAttributes.MutableParameters = pairs("localAccess=true")
	r.creates(withAttributes, "b")

	large := s.claimOn("node-b", nearby)
	large.CapacityRange.RequiredBytes = 20 * gib
	r.creates(large, "a")

	shared := s.claimOn("node-b", nearby)
	shared.VolumeCapabilities = []*csi.VolumeCapability{{
		AccessType: mounted[0].GetAccessType(), AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER},
	}}
	r.creates(shared, "a")
}

func TestALocalOnlyHostGetsNoVolumeOfAnotherNode(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.addReporting("a", gib, `{"LocalNodes": ["node-a"], "LocalOnly": true}`)
	s.addReporting("b", gib, `{"LocalNodes": []}`)
	r := s.startZonedRouter()
	for node, pool := range map[string]string{"node-a": "a", "worker": "b", "": "b"} {
		r.creates(s.claimOn(node, anyPool), pool)
	}
	r.creates(s.claimOn("", "poolSelector=name=a"), "a")
	r.refuses(s.claimOn("worker", "poolSelector=name=a"), codes.ResourceExhausted, "local-only")
}

func TestAnUnreadableClaimOnlyLosesItsLocalPools(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.Config.Kubeconfig = fakekube.Kubeconfig(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/persistentvolumeclaims/data") {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		s.cluster.ServeHTTP(w, r)
	}))
	s.addReporting("a", gib, `{"LocalNodes": []}`)
	s.addReporting("b", gib, `{"LocalNodes": ["node-b"], "LocalOnly": true}`)
	r := s.startZonedRouter()
	r.creates(s.claimOn("node-b", nearby), "a")
	r.refuses(s.claimOn("node-b", "poolSelector=name=b"), codes.ResourceExhausted, "cannot read claim")
}

// A router of version 0.6.0 would drop localAccess for a host that sends no list.
func TestAHostWithoutLocalNodesSendsAnEmptyList(t *testing.T) {
	limits, err := rig.New(t).Advisor().Limits(t.Context(), "tank")
	if must(t, err); limits.LocalNodes == nil {
		t.Error("the list is nil")
	}
}

func TestAHostWithoutLocalNodesGetsLocalAccess(t *testing.T) {
	s, _, _ := twoHosts(t)
	// For a named pool, only the host reads the value.
	s.startRouter().refuses(request("v", "pool=a localAccess=perhaps"), codes.InvalidArgument, "localAccess")
}
