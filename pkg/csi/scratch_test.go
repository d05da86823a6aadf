package csi

import (
	"context"
	"errors"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	v0 "github.com/tarn-csi/tarn/pkg/csi/v0"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/protect/rebind"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// claimCase is a cluster with one claim, and the host that gets its request.
type claimCase struct {
	rebind.Cluster
	v0.Controller
	isOfPod    bool
	err        error
	parameters map[string]string
	want, got  string
}

func (*claimCase) ID(context.Context) (string, error) { return "here", nil }

func (c *claimCase) Claim(context.Context, volume.Owner) (kube.Claim, error) {
	return kube.Claim{Reference: kube.Reference{UID: "1"}, BelongsToPod: c.isOfPod}, c.err
}

func (c *claimCase) CreateVolume(_ context.Context, req *csi.CreateVolumeRequest) (*csi.CreateVolumeResponse, error) {
	c.got = req.GetParameters()[class.ParamKeepDeleted]
	return &csi.CreateVolumeResponse{}, nil
}

func TestTheClaimOfAPodSkipsTheTrashByDefault(t *testing.T) {
	for name, c := range map[string]*claimCase{
		"an ordinary claim":   {},
		"an unreadable claim": {err: errors.New("timeout")},
		"a pod's claim":       {isOfPod: true, want: "0"},
		"a class with rebind": {isOfPod: true, parameters: map[string]string{"rebind": "true"}, want: "0"},
		"a class with a time": {isOfPod: true, parameters: map[string]string{"keepdeleted": "1d"}},
	} {
		s := Rebinding{Controller: c, Binder: rebind.New(rebind.Config{Cluster: c, Log: quiet.Logger()})}
		_, err := s.CreateVolume(t.Context(), &csi.CreateVolumeRequest{
			Name:       "pvc-1",
			Parameters: class.Merge(c.parameters, map[string]string{"csi.storage.k8s.io/pvc/namespace": "shop", "csi.storage.k8s.io/pvc/name": "job-scratch"}),
			VolumeCapabilities: []*csi.VolumeCapability{{
				AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{}},
				AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER},
			}},
		})
		if err != nil || c.got != c.want {
			t.Errorf("%s gets the keepDeleted %q and the error %v, want %q", name, c.got, err, c.want)
		}
	}
}
