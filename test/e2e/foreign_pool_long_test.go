//go:build guest && long

package e2e

import (
	"path/filepath"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// After a rollback of the chart to before its router, one controller gets the calls for all hosts' pools.
func TestEachVersionAnswersForAnotherHostsPool(t *testing.T) {
	const id = "vault/pvc-1"
	current := host.Daemon.Binary
	defer withoutDaemon(t, func() { host.Daemon.Binary = current })
	for _, program := range []string{"tarn-0.2.0", "tarn-0.3.0", "tarn-0.4.0", "tarn-0.5.0", "tarn"} {
		withoutDaemon(t, func() { host.Daemon.Binary = must[string](t, "find "+program)(filepath.Abs("../../bin/" + program)) })
		ofUse, ofRemoval := codes.Unavailable, codes.Unavailable
		if program == "tarn-0.2.0" {
			ofUse, ofRemoval = codes.NotFound, codes.OK
		}
		want := func(call string, code codes.Code, err error) {
			if status.Code(err) != code {
				t.Errorf("%s answers %s with %v, want %s", program, call, err, code)
			}
		}
		c := controllerV1()
		_, err := c.ControllerPublishVolume(deadline(t), &csi.ControllerPublishVolumeRequest{VolumeId: id, NodeId: otherNode, VolumeCapability: kinds[0].capabilityV1()})
		want("a publish", ofUse, err)
		_, err = c.ControllerUnpublishVolume(deadline(t), &csi.ControllerUnpublishVolumeRequest{VolumeId: id, NodeId: otherNode})
		want("an unpublish", ofRemoval, err)
		_, err = c.DeleteVolume(deadline(t), &csi.DeleteVolumeRequest{VolumeId: id})
		want("a deletion", ofRemoval, err)
		_, err = c.DeleteSnapshot(deadline(t), &csi.DeleteSnapshotRequest{SnapshotId: id + "@snapshot-1"})
		want("a snapshot's deletion", ofRemoval, err)
	}
}
