//go:build vm

// Package sanity runs both CSI suites through a router. TestRouterWithTwoHosts of the parent package starts it on the node.
package sanity

import (
	"context"
	"maps"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/test/fake/fakekube"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	sanityv0 "github.com/tarn-csi/tarn/test/sanity/v0"
	sanityv1 "github.com/tarn-csi/tarn/test/sanity/v1"
)

const timeout = 2 * time.Minute

func TestSuites(t *testing.T) {
	cluster := &fakekube.Cluster{}
	router := &realdaemon.Daemon{Dir: t.TempDir(), Args: []string{"--config", "/run/router.yaml", "--log-level", "warn", "--kubeconfig", fakekube.Kubeconfig(t, cluster)}}
	t.Cleanup(router.Kill)
	if err := router.Start(t.Context()); err != nil {
		t.Fatalf("%v\n%s", err, router.Log())
	}
	kinds := []sanityv1.Kind{
		{Name: "first host", Parameters: map[string]string{"pool": "tank", "protocol": "nfs"}},
		{Name: "second host", Parameters: map[string]string{"pool": "second", "protocol": "iscsi"}},
		{Name: "selector", Parameters: map[string]string{"poolSelector": "*", "protocol": "nfs"}, Omits: sanityv1.AcrossHosts},
	}
	for i := range kinds {
		k := &kinds[i]
		k.Address, k.ControllerAddress, k.Dir, k.Skips = config.Default().Endpoint, router.Endpoint(), t.TempDir(), sanityv1.NeverRun
		k.SizeBytes, k.ExpandedBytes, k.Mutable = 16<<20, 32<<20, map[string]string{"zfs.compression": "lz4"}
		t.Run("csi.v0 "+k.Name, func(t *testing.T) { runV0(t, *k, router) })
	}
	t.Run("csi.v1", func(t *testing.T) { sanityv1.Run(t, kinds...) })
	if n := cluster.Count(fakekube.Leases); n > 0 {
		t.Errorf("%d Leases have outlived their volumes", n)
	}
}

func runV0(t *testing.T, k sanityv1.Kind, router *realdaemon.Daemon) {
	isNFS, other := k.Parameters["protocol"] == "nfs", maps.Clone(k.Parameters)
	other["zfs.compression"] = "off"
	report, err := sanityv0.Execute(t.Context(), sanityv0.Options{
		NodeEndpoint: k.Address, ControllerEndpoint: k.ControllerAddress, Parameters: k.Parameters, OtherParameters: other,
		VolumeSize: k.SizeBytes, MultiNode: isNFS, RefusesOtherAccess: isNFS, OtherNodeID: "node-2@192.0.2.22", Timeout: timeout, RetryFor: timeout,
		Secrets: sanityv0.Secrets{CreateVolume: map[string]string{"password": "sentinel-create"}},
		Pause:   func(ctx context.Context, _ string) error { router.Kill(); return router.Start(ctx) },
	}, nil)
	if err != nil || report.Stopped != "" {
		t.Fatalf("the suite has stopped: %v %s", err, report.Stopped)
	}
	leftOut := map[string]string{}
	if !isNFS {
		leftOut["supports volumes on several nodes"] = "a filesystem on one disk has one node"
	}
	for _, r := range report.Results {
		r.RunSubtest(t, leftOut)
	}
}
