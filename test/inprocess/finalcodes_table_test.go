package inprocess

import (
	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
)

// These lists come from the sources of the callers. A caller treats every code
// outside its list as final.
var (
	// isFinalError in the kubelet and in external-attacher from 0.3, IsFinalError in
	// external-resizer, isCSIFinalError in external-snapshotter.
	usuallyPending = []codes.Code{codes.Canceled, codes.DeadlineExceeded, codes.Unavailable, codes.ResourceExhausted, codes.Aborted}
	// checkError in external-provisioner.
	provisionerPending = []codes.Code{codes.Canceled, codes.DeadlineExceeded, codes.Unavailable, codes.Aborted}
	// isFinalError in external-attacher 0.2.
	attacher02Pending = []codes.Code{codes.Canceled, codes.DeadlineExceeded, codes.Unavailable, codes.ResourceExhausted, codes.FailedPrecondition}
)

// infeasibleCodes blame the request: see IsInfeasibleError in external-resizer and
// isInfeasibleError in the kubelet. A temporary fault must not produce them.
var infeasibleCodes = []codes.Code{codes.InvalidArgument, codes.OutOfRange, codes.NotFound}

// A conclusion is what a caller assumes after a final code.
type conclusion int

const (
	// assumesNothing means that the caller repeats or undoes the call in any case.
	assumesNothing conclusion = iota
	// assumesNoEffect means that the caller does not clean up.
	assumesNoEffect
	// assumesSuccess means that the caller does not repeat the call.
	assumesSuccess
)

// An rpcContract describes how the caller of one RPC reads a failure.
type rpcContract struct {
	// after is the RPC that must succeed first.
	after   string
	pending []codes.Code
	final   conclusion
	request proto.Message
}

// withoutContract lists the RPCs that describe the driver and name no volume, and
// those that Tarn does not offer: ControllerGetNodeInfo and the SnapshotMetadata service.
var withoutContract = []string{
	"GetPluginInfo", "GetPluginCapabilities", "Probe", "ControllerGetCapabilities", "GroupControllerGetCapabilities",
	"NodeGetCapabilities", "NodeGetInfo", "NodeGetStorageHealth", "ControllerGetNodeInfo", "GetMetadataAllocated", "GetMetadataDelta",
}

// contracts returns the table of RPCs, with requests for the current state.
func (f *failureRig) contracts() map[string]rpcContract {
	const (
		create, attach, expand = "CreateVolume", "ControllerPublishVolume", "ControllerExpandVolume"
		stage, publish         = "NodeStageVolume", "NodePublishVolume"
		snapshot, group        = "CreateSnapshot", "CreateVolumeGroupSnapshot"
	)
	id, nodeID, uses := f.id, f.d.Node.ID.String(), []*csi.VolumeCapability{f.use}
	larger := &csi.CapacityRange{RequiredBytes: 128 << 20}
	mutable := map[string]string{"zfs.compression": "zstd"}
	if f.parameters["protocol"] == "nfs" {
		mutable["zfs.atime"] = "off"
	}
	repeated := func(after string, request proto.Message) rpcContract {
		return rpcContract{after: after, final: assumesNothing, request: request}
	}
	return map[string]rpcContract{
		create: {"", provisionerPending, assumesNoEffect,
			&csi.CreateVolumeRequest{Name: "v", Parameters: f.parameters, VolumeCapabilities: uses, CapacityRange: &csi.CapacityRange{RequiredBytes: 64 << 20}}},
		snapshot: {create, usuallyPending, assumesNoEffect,
			&csi.CreateSnapshotRequest{Name: "s", SourceVolumeId: id}},
		group: {create, usuallyPending, assumesNoEffect,
			&csi.CreateVolumeGroupSnapshotRequest{Name: "g", SourceVolumeIds: []string{id}}},
		"ControllerModifyVolume": {create, usuallyPending, assumesNoEffect,
			&csi.ControllerModifyVolumeRequest{VolumeId: id, MutableParameters: mutable}},
		stage: {attach, usuallyPending, assumesNoEffect,
			&csi.NodeStageVolumeRequest{VolumeId: id, StagingTargetPath: f.staging, VolumeCapability: f.use, PublishContext: f.opened}},
		publish: {stage, usuallyPending, assumesNoEffect,
			&csi.NodePublishVolumeRequest{VolumeId: id, StagingTargetPath: f.staging, TargetPath: f.target, VolumeCapability: f.use, PublishContext: f.opened}},
		// csiDetach in external-attacher 0.2 to 1.2.0.
		"ControllerUnpublishVolume": {attach, usuallyPending, assumesSuccess,
			&csi.ControllerUnpublishVolumeRequest{VolumeId: id, NodeId: nodeID}},

		// external-attacher detaches after any failed attach.
		attach: repeated(create, &csi.ControllerPublishVolumeRequest{VolumeId: id, NodeId: nodeID, VolumeCapability: f.use}),
		// Expansion goes on unless the code is infeasible; its answer has the real size.
		expand:             repeated(publish, &csi.ControllerExpandVolumeRequest{VolumeId: id, CapacityRange: larger}),
		"NodeExpandVolume": repeated(expand, &csi.NodeExpandVolumeRequest{VolumeId: id, VolumePath: f.target, CapacityRange: larger}),

		"DeleteVolume":              repeated(create, &csi.DeleteVolumeRequest{VolumeId: id}),
		"DeleteSnapshot":            repeated(snapshot, &csi.DeleteSnapshotRequest{SnapshotId: f.snapshot}),
		"DeleteVolumeGroupSnapshot": repeated(group, &csi.DeleteVolumeGroupSnapshotRequest{GroupSnapshotId: f.group, SnapshotIds: []string{f.snapshot}}),
		"NodeUnstageVolume":         repeated(stage, &csi.NodeUnstageVolumeRequest{VolumeId: id, StagingTargetPath: f.staging}),
		"NodeUnpublishVolume":       repeated(publish, &csi.NodeUnpublishVolumeRequest{VolumeId: id, TargetPath: f.target}),

		"ValidateVolumeCapabilities": repeated(create, &csi.ValidateVolumeCapabilitiesRequest{VolumeId: id, VolumeCapabilities: uses}),
		"GetCapacity":                repeated("", &csi.GetCapacityRequest{}),
		"ListVolumes":                repeated(create, &csi.ListVolumesRequest{}),
		"ControllerGetVolume":        repeated(create, &csi.ControllerGetVolumeRequest{VolumeId: id}),
		"ControllerGetVolumeHealth":  repeated(create, &csi.ControllerGetVolumeHealthRequest{VolumeId: id}),
		"ControllerListVolumeHealth": repeated(create, &csi.ControllerListVolumeHealthRequest{}),
		"ListSnapshots":              repeated(snapshot, &csi.ListSnapshotsRequest{}),
		"GetSnapshot":                repeated(snapshot, &csi.GetSnapshotRequest{SnapshotId: f.snapshot}),
		"GetVolumeGroupSnapshot":     repeated(group, &csi.GetVolumeGroupSnapshotRequest{GroupSnapshotId: f.group, SnapshotIds: []string{f.snapshot}}),
		"NodeGetVolumeStats":         repeated(publish, &csi.NodeGetVolumeStatsRequest{VolumeId: id, VolumePath: f.target}),
		"NodeGetVolumeHealth":        repeated(publish, &csi.NodeGetVolumeHealthRequest{VolumeId: id, VolumePublishPath: f.target}),
	}
}
