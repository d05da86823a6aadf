package router

import (
	"context"
	"testing"

	"github.com/kubernetes-csi/csi-test/v5/pkg/sanity"

	"github.com/tarn-csi/tarn/test/fake/fakekube"
	"github.com/tarn-csi/tarn/test/inprocess"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
	sanityv0 "github.com/tarn-csi/tarn/test/sanity/v0"
	sanityv1 "github.com/tarn-csi/tarn/test/sanity/v1"
)

// A fake node reaches only its own host, so the selector matches two pools there. `make router` spans real hosts.
func TestBothSuitesPassThroughTheRouter(t *testing.T) {
	s, dir := newSite(t), storage.New(t).Dir("")
	a, b := s.add("host-a", "a"), s.add("host-b", "b", "c")
	s.Pool("a").Labels = pairs("far=yes")
	r := s.startRouterIn(dir)
	var kinds []sanityv1.Kind
	for parameters, h := range map[string]host{"protocol=nfs pool=a": a, "protocol=iscsi poolSelector=!far": b} {
		d, isNFS := h.driver, h == a
		report, err := sanityv0.Execute(t.Context(), sanityv0.Options{
			ControllerEndpoint: r.conn.Target(), NodeEndpoint: d.Endpoint, Parameters: pairs(parameters), OtherParameters: pairs(parameters + " thin=false"),
			MultiNode: isNFS, OtherNodeID: inprocess.OtherNodeID, Secrets: sanityv0.Secrets{CreateVolume: pairs("password=sentinel-create")},
			StagingDir: d.Storage.Dir(""), TargetDir: d.Storage.Dir(""), Host: sanityv0.Host{Mounted: d.Node.Mounted, Write: d.Node.Write, Read: d.Node.Read},
			Pause: func(context.Context, string) error { r.stop(); r = s.startRouterIn(dir); return nil },
		}, nil)
		if err != nil || report.Stopped != "" {
			t.Fatalf("the suite has stopped: %v %s", err, report.Stopped)
		}
		for _, result := range report.Results {
			result.RunSubtest(t, map[string]string{"supports volumes on several nodes": "a filesystem on one disk has one node"})
		}
		kinds = append(kinds, sanityv1.Kind{
			Name: parameters, Address: d.Endpoint, ControllerAddress: r.conn.Target(), Parameters: pairs(parameters), Mutable: pairs("zfs.compression=lz4"),
			SizeBytes: volumeBytes, ExpandedBytes: 2 * volumeBytes, Dir: d.Storage.Dir(""), Skips: sanityv1.NeverRun,
			CheckPath: func(path string) (sanity.PathKind, error) {
				if mounts, err := d.Node.Mounted(path); mounts == 0 {
					return sanity.PathIsNotFound, err
				}
				return sanity.PathIsDir, nil
			},
		})
	}
	sanityv1.Run(t, kinds...)
	if ids, leases := r.listAll(0), s.cluster.Count(fakekube.Leases); len(ids)+leases > 0 {
		t.Errorf("the volumes %q and %d Leases remain", ids, leases)
	}
}
