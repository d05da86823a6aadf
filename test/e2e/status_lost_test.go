//go:build guest

package e2e

import (
	"slices"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/test/fake/fakekube"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

func TestStatusReportsLostData(t *testing.T) {
	kept, renamed, deleted := create(t, kinds[0], "kept").temporary(), create(t, kinds[0], "renamed").temporary(), create(t, kinds[0], "deleted")
	ids := []string{kept.id, renamed.id}
	for name, of := range map[string]*testVolume{"intact": kept, "pruned": kept, "outlives": deleted} {
		id := must[*csi.CreateSnapshotResponse](t, "CreateSnapshot")(controllerV1().CreateSnapshot(deadline(t), &csi.CreateSnapshotRequest{Name: name, SourceVolumeId: of.id})).GetSnapshot().GetSnapshotId()
		ids = append(ids, id)
		defer func() {
			must[*csi.DeleteSnapshotResponse](t, "DeleteSnapshot")(controllerV1().DeleteSnapshot(deadline(t), &csi.DeleteSnapshotRequest{SnapshotId: id}))
		}()
	}
	deleted.remove()
	args, aside := host.Daemon.Args, host.Pool.Name+"/aside"
	defer withoutDaemon(t, func() { host.Daemon.Args = args })
	withoutDaemon(t, func() {
		realhost.Sh(t, "zfs", "destroy", kept.datasetName()+"@pruned")
		realhost.Sh(t, "zfs", "rename", renamed.datasetName(), aside)
		cluster := fakekube.Expecting(&fakekube.Cluster{}, config.Default().DriverName, ids...)
		host.Daemon.Args = append(slices.Clone(args), "--reconcile-interval", "1s", "--kubeconfig", fakekube.Kubeconfig(t, cluster))
	})
	awaitProblem(t, "VolumeLost", "the claim shop/renamed (p/renamed):")
	awaitProblem(t, "SnapshotLost", "the VolumeSnapshot shop/pruned (p/kept@pruned):")
	realhost.Sh(t, "zfs", "rename", aside, renamed.datasetName())
	awaitProblem(t, "VolumeLost")
}
