//go:build guest

package e2e

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/tarn-csi/tarn/test/fake/fakekms"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// startPlugins restarts the daemon with the KMS plugins "a" and "b", and more flags, for one test.
func startPlugins(t *testing.T, more ...string) (a, b *fakekms.Plugin) {
	t.Helper()
	a, b = fakekms.Start(t), fakekms.Start(t)
	restart := func(args []string) {
		ctx, cancel := context.WithTimeout(context.Background(), rpcTimeout)
		defer cancel()
		host.Daemon.Args = args
		if err := errors.Join(host.Daemon.Stop(ctx), host.Daemon.Start(ctx)); err != nil {
			t.Fatal(err)
		}
	}
	args := host.Daemon.Args
	t.Cleanup(func() { restart(args) })
	restart(append(slices.Concat(args, more), "--kms", "a="+a.Endpoint(), "--kms", "b="+b.Endpoint()))
	return a, b
}

// withKey returns the kind with a key from KMS "a".
func (k kind) withKey() kind {
	k.name, k.parameters = "encrypted "+k.name, maps.Clone(k.parameters)
	k.parameters["encryption"], k.parameters["kms"] = "on", "a"
	return k
}

// suiteKinds returns the kinds for the conformance suites. A long run adds encrypted volumes, or has only the disks of NVMe.
func suiteKinds(t *testing.T) []kind {
	if testing.Short() {
		return kinds
	}
	if diskProtocol == "nvme" {
		return kinds[1:]
	}
	startPlugins(t)
	return append(slices.Clone(kinds), kinds[0].withKey(), kinds[1].withKey())
}

func (l *testVolume) datasetName() string { return host.Pool.Parent() + strings.TrimPrefix(l.id, "p") }

func (l *testVolume) zfsProperty(name string) string {
	return strings.TrimSpace(realhost.Sh(l.t, "zfs", "get", "-Ho", "value", name, l.datasetName()))
}

// reimport exports and imports the pool, which unloads all keys. As after a reboot, the
// volumes are still published, but neither exported nor staged.
func reimport(t *testing.T, volumes ...*testVolume) {
	t.Helper()
	const property = "tarn:node.node-1"
	publications := map[string]string{}
	for _, l := range volumes {
		publications[l.datasetName()] = l.zfsProperty(property)
		l.nodeUnpublish()
		l.unstage()
		l.unpublish()
	}
	for dataset, value := range publications {
		realhost.Sh(t, "zfs", "set", property+"="+value, dataset)
	}
	realhost.Unmounting(t, "zpool", "export", host.Pool.Name)
	poll.Within(rpcTimeout).Until(t, "the daemon misses the pool", func() bool { return !isDaemonReady(t) })
	realhost.Sh(t, "zpool", "import", "-o", "cachefile=none", "-d", host.Pool.Dir, host.Pool.Name)
	poll.Within(rpcTimeout).Until(t, "the daemon finds the pool", func() bool { return isDaemonReady(t) })
}

func isDaemonReady(t *testing.T) bool {
	r, err := csi.NewIdentityClient(host.Daemon.Conn()).Probe(deadline(t), &csi.ProbeRequest{})
	return err == nil && r.GetReady().GetValue()
}

// stageWhenUnlocked waits for the reconcile, without a call that could unlock the volume.
func (l *testVolume) stageWhenUnlocked() {
	l.t.Helper()
	poll.Within(rpcTimeout).Until(l.t, l.id+" is exported", func() bool {
		r, err := controllerV1().ControllerGetVolumeHealth(deadline(l.t), &csi.ControllerGetVolumeHealthRequest{VolumeId: l.id})
		return err == nil && len(r.GetVolumeHealth().GetHealthStatuses()) == 0
	})
	l.stage()
	l.nodePublish()
}

// An import unlocks and exports the volumes. Neither keys nor data are readable on the host.
func TestEncryptedVolumesSurviveAnImport(t *testing.T) {
	const secret = "the tenant's own secret"
	a, b := startPlugins(t)
	processes := recordProcesses(t)
	b.Set(fakekms.Behavior{Annotations: map[string][]byte{"example.com": make([]byte, 30<<10)}})
	var volumes []*testVolume
	for _, k := range kinds {
		if k.fsType != "" && testing.Short() {
			continue // the storage host treats all zvols alike
		}
		l := create(t, k.withKey(), "sealed-"+k.word())
		l.up()
		writeFile(t, l.data(), secret)
		volumes = append(volumes, l)
	}
	copied := createV1(t, volumes[0].kind, "sealed-copy", 0, fromVolume(volumes[0].id), map[string]string{"cloneMode": "full", "kms": "b"})
	if got := copied.zfsProperty("keylocation"); got != "prompt" {
		t.Errorf("the copy has keylocation %s", got)
	}
	a.Rotate()
	a.Restart()
	reimport(t, volumes...)
	for _, l := range volumes {
		l.stageWhenUnlocked()
	}
	copied.up()
	wantNoTrace(t, processes, slices.Concat(a.Plaintexts(), b.Plaintexts(), [][]byte{[]byte(secret)}))
	for _, l := range append(volumes, copied) {
		wantFile(t, l.data(), secret)
		l.down()
	}
}
