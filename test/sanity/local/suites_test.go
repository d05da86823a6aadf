//go:build guest && long

// Package local runs both CSI suites on volumes with local access. It is a package of its own, because a
// process can run csi-test's suite only once.
package local

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/datapath/local/fence"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	sanityv0 "github.com/tarn-csi/tarn/test/sanity/v0"
	sanityv1 "github.com/tarn-csi/tarn/test/sanity/v1"
)

const rpcTimeout = 3 * time.Minute

var host realdaemon.Shared

func TestMain(m *testing.M) { os.Exit(host.Run("sanity", m.Run)) }

// kind is a volume configuration to test.
type kind struct {
	name, protocol, fsType string
	block                  bool
	sizeBytes              int64
}

// The suites also request half of each size, and XFS needs at least 300 MiB.
var kinds = []kind{
	{name: "dataset", protocol: "nfs", sizeBytes: 64 << 20},
	{name: "ext4", protocol: "iscsi", fsType: "ext4", sizeBytes: 64 << 20},
	{name: "block", protocol: "iscsi", block: true, sizeBytes: 64 << 20},
	{name: "xfs", protocol: "iscsi", fsType: "xfs", sizeBytes: 640 << 20},
}

func (k kind) parameters() map[string]string {
	parameters := map[string]string{"protocol": k.protocol, "localAccess": "true"}
	if k.fsType != "" {
		parameters["fsType"] = k.fsType
	}
	return parameters
}

// hostWithPlaceholders does not count the placeholder beneath a local dataset. An uncovered placeholder counts.
// So does a mount in a subdirectory, where a local dataset is staged.
func hostWithPlaceholders() sanityv0.Host {
	h := sanityv0.LocalHost()
	h.Mounted = func(path string) (int, error) {
		mounts, err := mount.TableOf("/proc/self")
		mounts = slices.DeleteFunc(mounts, func(m mount.Info) bool { return m.Target != path && filepath.Dir(m.Target) != path })
		if len(mounts) > 1 && fence.IsPlaceholder(mounts[0]) {
			mounts = mounts[1:]
		}
		return len(mounts), err
	}
	return h
}

func restart(ctx context.Context, _ string) error {
	if err := host.Daemon.Stop(ctx); err != nil {
		return err
	}
	return host.Daemon.Start(ctx)
}

func TestLocalConformanceV0(t *testing.T) {
	for _, k := range kinds {
		t.Run(k.name, func(t *testing.T) {
			other := k.parameters()
			other["zfs.compression"] = "off"
			report, err := sanityv0.Execute(t.Context(), sanityv0.Options{
				Endpoint: host.Daemon.Endpoint(), Parameters: k.parameters(), OtherParameters: other,
				VolumeSize: k.sizeBytes, Block: k.block, FSType: k.fsType,
				RefusesOtherAccess: k.protocol == "nfs", MultiNode: k.fsType == "", OtherNodeID: "node-2@127.0.0.2",
				Secrets: sanityv0.Secrets{NodeStageVolume: map[string]string{"password": "sentinel-stage"}},
				Timeout: rpcTimeout, RetryFor: rpcTimeout, Pause: restart, Host: hostWithPlaceholders(), Succeeded: wantLocal(t, k),
			}, nil)
			if err != nil {
				t.Fatal(err)
			}
			if report.Stopped != "" {
				t.Errorf("stopped: %s", report.Stopped)
			}
			skips := map[string]string{"needs separate endpoints": "one daemon serves all services here"}
			if k.fsType != "" {
				skips["supports volumes on several nodes"] = "a filesystem on one disk has one node"
			}
			for _, r := range report.Results {
				r.RunSubtest(t, skips)
			}
		})
	}
}

func TestLocalSanityV1(t *testing.T) {
	var list []sanityv1.Kind
	for _, k := range kinds {
		list = append(list, sanityv1.Kind{
			Name: k.name, Address: host.Daemon.Endpoint(), Dir: t.TempDir(),
			Parameters: k.parameters(), Mutable: map[string]string{"zfs.compression": "lz4"},
			Block: k.block, SizeBytes: k.sizeBytes, ExpandedBytes: 2 * k.sizeBytes,
			Skips: sanityv1.NeverRun, Succeeded: wantLocal(t, k),
		})
	}
	sanityv1.Run(t, list...)
}
