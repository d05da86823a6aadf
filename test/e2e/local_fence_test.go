//go:build guest

package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/lock"
	csiv0 "github.com/tarn-csi/tarn/proto/csi/v0"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

const podUID = "0b5c7a52-6f0e-4c1d-9a57-3f2d8e41c6b9"

// The kubelet is dead, so the controller unpublishes a volume that is still mounted.
func TestLocalPodKeepsItsVolumeUntilItEnds(t *testing.T) {
	eachLocalKind(t, func(t *testing.T, k kind) {
		v := nearby(t, k)
		v.up()
		v.writeSynced("first")
		pod, agent := v.startPod(), startContainer(t, "true")
		pod.joinPod(podUID)
		if k.block {
			realhost.Sh(t, "modprobe", "loop")
			loop := strings.TrimSpace(realhost.Sh(t, "losetup", "-f", "--show", v.target())) // as the kubelet does
			realhost.Sh(t, "modprobe", "dm_mod")
			realhost.Sh(t, "dmsetup", "create", "guest-root", "--uuid", "LVM-guest", "--table", "0 8 linear "+loop+" 0")
		}
		wantFailure(t, v.tryUnpublish(v.node), pod.String(), "pod shop/db-0", "--force")
		_, err := v.tryPublish(otherNode, false)
		if wantFailure(t, err, "node-1"); !v.isLocal() {
			t.Fatalf("the pod has %+v", v.targetMount())
		}

		pod.stop()
		v.unpublish()
		if v.isLocal() || !agent.succeeds("! test -e "+v.data()) {
			t.Error("a leftover mount remains")
		}
		if !k.block && !errors.Is(os.WriteFile(v.data(), nil, 0o600), unix.EROFS) {
			t.Error("a restarted container could write to the node's disk")
		}
		_, err = nodeV0().NodeStageVolume(deadline(t), v.stageRequest())
		wantFailure(t, err, "grants local access")

		v.up()
		v.wantStart("first")
	})
}

func TestLocalUsersWithoutAMountAreFound(t *testing.T) {
	v := nearby(t, kinds[0])
	v.up()
	administrator := startContainer(t, "cd "+v.info["share"])
	for _, use := range []string{"exec 7>>" + v.data(), "cd " + v.target()} {
		user := startContainer(t, use+" && umount --lazy "+v.target())
		wantFailure(t, v.tryUnpublish(v.node), user.String())
		user.stop()
	}
	mapped := startOnHost(t, "open F, '+<', shift or die; "+mapFile+"; close F; ready; sleep", v.data())
	realhost.Sh(t, "umount", "--lazy", v.target())
	v.nodeUnpublish()
	v.unstage() // its success proves nothing about a mount that was removed lazily
	wantFailure(t, v.tryUnpublish(v.node), mapped.named("perl"))
	tarn(t, "unpublish", "--force", v.id, "node-1")
	if wantFailure(t, mapped.cmd.Wait(), "killed"); !administrator.succeeds("test -e data") {
		t.Error("a user of the storage host's own mount was killed")
	}
}

func TestLocalRawDiskOfAPodIsFoundAtAnyPath(t *testing.T) {
	v := nearby(t, kinds[3])
	v.up()
	path := filepath.Join(v.dir, podUID)
	writeFile(t, path, "")
	realhost.Sh(t, "mount", "--bind", v.target(), path)
	pod := startContainer(t, "true")
	pod.joinPod(podUID)
	wantFailure(t, v.tryUnpublish(v.node), pod.String())
	pod.stop()
	v.unpublish()
}

func TestLocalPodIsProtectedWithoutAnyRecord(t *testing.T) {
	eachLocalKind(t, func(t *testing.T, k kind) {
		v := nearby(t, k)
		v.up()
		pod, agent := v.startPod(), startContainer(t, "true")
		withoutDaemon(t, func() {
			realhost.Sh(t, "zfs", "inherit", "tarn:node.node-1", v.datasetName())
			realhost.Sh(t, "rm", "-r", lock.HostDir+"/local", host.Daemon.Dir+"/state/node")
		})
		_, err := v.tryPublish(otherNode, false)
		wantFailure(t, err, pod.String())
		_, err = controllerV0().DeleteVolume(deadline(t), &csiv0.DeleteVolumeRequest{VolumeId: v.id})
		wantFailure(t, err, pod.String())
		wantFailure(t, v.tryUnpublish(v.node), pod.String())

		if tarn(t, "unpublish", "--force", v.id, "node-1"); pod.succeeds("true") || !agent.succeeds("true") || v.isLocal() {
			t.Error("--force must end the pod and its mounts, and nothing else")
		}
		_, err = v.tryPublish(otherNode, false)
		if err := errors.Join(err, v.tryUnpublish(otherNode)); err != nil {
			t.Error(err)
		}
	})
}

func TestLocalPodStopsADrain(t *testing.T) {
	movable := startMovable(t)
	v := nearby(t, kinds[0])
	v.up()
	v.writeSynced("kept")
	shipper := startContainer(t, "exec 7<"+v.data())
	v.stopPod()
	_, err := host.Daemon.Command(deadline(t), "pool", "drain", "p")
	wantFailure(t, err, shipper.String(), "not drained")
	shipper.stop()

	v.up()
	pod := v.startPod()
	pod.joinPod(podUID)
	_, err = host.Daemon.Command(deadline(t), "pool", "drain", "p")
	if wantFailure(t, err, "pod shop/db-0", "not drained"); !pod.succeeds("touch /srv/later") {
		t.Fatal("the refused drain has disturbed the pod")
	}
	if wantOutput(t, "pool drain --force p", "is drained"); pod.succeeds("true") {
		t.Fatal("the pod has survived a forced drain")
	}
	realhost.Sh(t, "zpool", "export", movable.Name)
	realhost.Sh(t, "zpool", "import", "-o", "cachefile=none", "-d", movable.Dir, movable.Name)
	v.stageWhenGranted()
	v.wantStart("kept")

	// Another host could have published the volume between two imports.
	v.nodeUnpublish()
	v.unstage()
	realhost.Sh(t, "zfs", "inherit", "tarn:node.node-1", movable.Parent()+"/near-nfs")
	withoutDaemon(t, func() {
		realhost.Sh(t, "zpool", "export", movable.Name)
		realhost.Sh(t, "zpool", "import", "-o", "cachefile=none", "-d", movable.Dir, movable.Name)
	})
	_, err = nodeV0().NodeStageVolume(deadline(t), v.stageRequest())
	wantFailure(t, err, "grants local access")
}

func (l *testVolume) stageWhenGranted() {
	l.t.Helper()
	poll.Retry(l.t, "the grant", func() error {
		_, err := nodeV0().NodeStageVolume(deadline(l.t), l.stageRequest())
		return err
	})
	l.nodePublish()
}
