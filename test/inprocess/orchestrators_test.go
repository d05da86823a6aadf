package inprocess

import (
	"maps"
	"slices"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
)

// An orchestrator is a client of its own driver and manages one volume.
type orchestrator struct {
	claim
	conn       *grpc.ClientConn
	parameters map[string]string
}

func newOrchestrator(t *testing.T, protocol string, change ...func(*Parts)) *orchestrator {
	t.Helper()
	o := &orchestrator{
		claim:      claim{answers: answers{t}, d: Start(t, slices.Insert(change, 0, withCable())...), use: mountCapability("")},
		parameters: map[string]string{"protocol": protocol},
	}
	var err error
	o.conn, err = grpc.NewClient(o.d.Endpoint, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDefaultCallOptions(grpc.WaitForReady(true)))
	o.must(err)
	t.Cleanup(func() { o.must(o.conn.Close()) })
	o.connect(o.conn)
	return o
}

// startPod sends every call that carries a capability, from CreateVolume to
// NodeExpandVolume.
func (o *orchestrator) startPod(use *csi.VolumeCapability) {
	ctx, size := o.t.Context(), &csi.CapacityRange{RequiredBytes: 64 << 20}
	o.use = use
	uses := []*csi.VolumeCapability{use}
	o.must(o.make("v", o.parameters))
	o.must(o.stage())
	o.must(o.publish())
	o.wantOnce()
	valid, err := o.c.ValidateVolumeCapabilities(ctx, &csi.ValidateVolumeCapabilitiesRequest{VolumeId: o.id, VolumeCapabilities: uses})
	if err != nil || valid.GetConfirmed() == nil {
		o.t.Errorf("%v is not confirmed: %v, %v", use, valid, err)
	}
	_, err = o.c.GetCapacity(ctx, &csi.GetCapacityRequest{Parameters: o.parameters, VolumeCapabilities: uses})
	o.must(err)
	_, err = o.c.ControllerExpandVolume(ctx, &csi.ControllerExpandVolumeRequest{VolumeId: o.id, CapacityRange: size, VolumeCapability: use})
	o.must(err)
	_, err = o.n.NodeExpandVolume(ctx, &csi.NodeExpandVolumeRequest{VolumeId: o.id, VolumePath: o.target, CapacityRange: size, VolumeCapability: use})
	o.must(err)
}

func TestNFSIgnoresDiskFilesystemTypes(t *testing.T) {
	for _, first := range []string{"ext4", ""} {
		o := newOrchestrator(t, "nfs")
		for _, fsType := range []string{first, "", "ext4", "xfs", "btrfs", "nfs4"} {
			o.startPod(mountCapability(fsType))
		}
		o.must(o.end())
		o.d.wantClean(t)
	}
}

// eachReadWriteOnce runs a test for every kind of volume and every pair of the two
// modes that Kubernetes sends for ReadWriteOnce.
func eachReadWriteOnce(t *testing.T, test func(o *orchestrator, first, second *csi.VolumeCapability)) {
	modes := []csi.VolumeCapability_AccessMode_Mode{csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER, csi.VolumeCapability_AccessMode_SINGLE_NODE_MULTI_WRITER}
	for _, u := range []use{overNFS, asExt4, asBlock, cableExt4} {
		in := func(mode csi.VolumeCapability_AccessMode_Mode) *csi.VolumeCapability {
			c := mountCapability(u.fsType)
			if u.block {
				c = blockCapability()
			}
			c.AccessMode.Mode = mode
			return c
		}
		for _, first := range modes {
			for _, second := range modes {
				t.Run(u.name+"/"+first.String()+"/"+second.String(), func(t *testing.T) {
					o := newOrchestrator(t, u.parameters["protocol"])
					test(o, in(first), in(second))
					o.must(o.end())
					o.d.wantClean(t)
				})
			}
		}
	}
}

func TestCallsRepeatAfterAnOrchestratorUpgrade(t *testing.T) {
	eachReadWriteOnce(t, func(o *orchestrator, first, second *csi.VolumeCapability) {
		o.startPod(first)
		opened := o.opened
		o.startPod(second)
		if !maps.Equal(opened, o.opened) {
			o.t.Errorf("the publish context changed from %v to %v", opened, o.opened)
		}
		o.use.AccessMode.Mode = csi.VolumeCapability_AccessMode_SINGLE_NODE_SINGLE_WRITER
		o.wantCode(o.make("v", o.parameters), codes.AlreadyExists)
		o.wantCode(o.publish(), codes.AlreadyExists)
	})
}

func TestRollingUpdateOnOneNode(t *testing.T) {
	eachReadWriteOnce(t, func(o *orchestrator, first, second *csi.VolumeCapability) {
		o.startPod(first)
		old, block := o.target, first.GetBlock() != nil
		o.use, o.target = second, old+"-new"
		o.must(o.publish())
		o.must(o.d.Node.Write(old, block, []byte("kept")))
		_, err := o.n.NodeUnpublishVolume(o.t.Context(), &csi.NodeUnpublishVolumeRequest{VolumeId: o.id, TargetPath: old})
		o.must(err)
		if got, err := o.d.Node.Read(o.target, block, 4); err != nil || string(got) != "kept" {
			o.t.Errorf("the new pod reads %q, %v", got, err)
		}
		o.use.AccessMode.Mode = csi.VolumeCapability_AccessMode_SINGLE_NODE_SINGLE_WRITER
		o.wantCode(o.publish(func(r *csi.NodePublishVolumeRequest) { r.TargetPath = old }), codes.FailedPrecondition)
	})
}

func TestCapacityForTheScheduler(t *testing.T) {
	for _, protocol := range []string{"nfs", "iscsi", "cable"} {
		o := newOrchestrator(t, protocol)
		for provisioner, uses := range map[string][]*csi.VolumeCapability{
			"5.0": nil,
			"4.0": {{AccessType: &csi.VolumeCapability_Mount{}, AccessMode: &csi.VolumeCapability_AccessMode{}}},
		} {
			for thin, wantMaximum := range map[string]bool{"true": false, "false": true} {
				o.parameters["thin"] = thin
				r, err := o.c.GetCapacity(t.Context(), &csi.GetCapacityRequest{Parameters: o.parameters, VolumeCapabilities: uses})
				if most := r.GetMaximumVolumeSize(); err != nil || (most != nil) != wantMaximum || most.GetValue() > r.GetAvailableCapacity() {
					t.Errorf("external-provisioner %s, %v: got %v, %v", provisioner, o.parameters, r, err)
				}
			}
		}
	}
}
