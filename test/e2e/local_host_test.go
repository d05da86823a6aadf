//go:build guest

package e2e

import (
	"errors"
	"fmt"
	csiv0 "github.com/tarn-csi/tarn/proto/csi/v0"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// These tests surround a local volume with the things that happen on a real host.

// sharingMounts gives the volume's paths the propagation of a kubelet's directory.
func (l *testVolume) sharingMounts() *testVolume {
	realhost.Sh(l.t, "mount", "--bind", "--make-shared", l.dir, l.dir)
	l.t.Cleanup(func() { realhost.Sh(l.t, "umount", "--lazy", l.dir) })
	return l
}

func TestLocalTargetIsNeverBare(t *testing.T) {
	v := nearby(t, kinds[0]).sharingMounts()
	v.up()
	realhost.Sh(t, "umount", v.info["share"])
	v.up()
	realhost.Sh(t, "mountpoint", v.info["share"])
	for range 3 { // its own mount, the staging path and the target
		realhost.Sh(t, "zfs", "unmount", v.datasetName())
	}
	if !errors.Is(os.WriteFile(v.data(), nil, 0o600), unix.EROFS) {
		t.Error("a restarted container could write to the node's disk")
	}
	v.up()
	v.writeSynced("back")
	v.stopPod()
}

func TestLocalEvictionWithSubPathsAndAFreeze(t *testing.T) {
	for _, k := range kinds[:2] {
		v := nearby(t, k).sharingMounts()
		v.up()
		realhost.Sh(t, "mkdir", "-p", v.target()+"/a/b")
		for i, subPath := range []string{"a", "a/b", "a", ""} {
			realhost.Sh(t, "mount", "--mkdir", "--bind", filepath.Join(v.target(), subPath), fmt.Sprint(v.dir, "/sub", i))
		}
		if pod := v.startPod(); k.fsType != "" && !pod.succeeds("fsfreeze -f /srv && { touch /srv/blocked & }") {
			t.Fatal("cannot freeze the filesystem")
		}
		tarn(t, "unpublish", "--force", v.id, "node-1")
		if !errors.Is(os.WriteFile(v.dir+"/sub1/data", nil, 0o600), unix.EROFS) {
			t.Error("a subPath has no placeholder")
		}
		v.stopPod()
	}
}

func TestLocalDiskIsReleasedBesideBystanders(t *testing.T) {
	v, broken := nearby(t, kinds[1]), nearby(t, kinds[2])
	broken.up()
	realhost.Sh(t, "modprobe", "loop")
	realhost.Sh(t, "truncate", "-s", "1M", broken.data())
	defer realhost.Sh(t, "losetup", "-d", strings.TrimSpace(realhost.Sh(t, "losetup", "-f", "--show", broken.data())))
	realhost.Sh(t, "xfs_io", "-x", "-c", "shutdown", broken.target())
	v.up()
	startContainer(t, "fsfreeze -f "+v.target())
	v.stopPod()
}

func TestLocalChrootNeitherHidesNorMakesAPod(t *testing.T) {
	v := nearby(t, kinds[0])
	v.up()
	const jail = `exec perl -e 'chroot shift and chdir "/" or die; $| = 1; print "0\n"; sleep' `
	startContainer(t, jail+v.info["share"])
	pod := startContainer(t, "mount --bind "+v.target()+" /srv && "+jail+t.TempDir())
	wantFailure(t, v.tryUnpublish(v.node), fmt.Sprintf("by perl (PID %d):", pod.cmd.Process.Pid))
	pod.stop()
	v.unpublish()
}

func TestLocalUnmountedParentMakesNoPod(t *testing.T) {
	v := nearby(t, kinds[0])
	v.up()
	startContainer(t, "true")
	realhost.Sh(t, "umount", v.info["share"], filepath.Dir(v.info["share"]))
	defer realhost.Sh(t, "zfs", "mount", "-a")
	v.stopPod()
}

// The kubelet was dead during a detach, so the node still has the records of the earlier attachment.
func TestLocalStaleRecordsAreHarmless(t *testing.T) {
	disk := nearby(t, kinds[3])
	disk.publish()
	disk.stage()
	old := disk.target() + "-old"
	must[*csiv0.NodePublishVolumeResponse](t, "NodePublishVolume")(nodeV0().NodePublishVolume(deadline(t), &csiv0.NodePublishVolumeRequest{
		VolumeId: disk.id, StagingTargetPath: disk.staging(), TargetPath: old, VolumeCapability: disk.kind.capability(), Readonly: true}))
	disk.unpublish()
	disk.info = must[map[string]string](t, "publish")(disk.tryPublish(disk.node, true))
	disk.stage()
	disk.nodePublish()
	must[*csiv0.NodeUnpublishVolumeResponse](t, "NodeUnpublishVolume")(nodeV0().NodeUnpublishVolume(deadline(t), &csiv0.NodeUnpublishVolumeRequest{VolumeId: disk.id, TargetPath: old}))
	if os.WriteFile(disk.data(), []byte("lost"), 0o600) == nil {
		t.Error("the read-only disk has become writable")
	}

	v := nearby(t, kinds[0])
	v.up()
	v.writeSynced("kept")
	v.unpublish()
	realhost.Sh(t, "zfs", "set", "mountpoint="+v.dir+"/elsewhere", v.datasetName())
	if v.up(); v.isLocal() {
		t.Error("a dataset with an unusual mount point is local")
	}
	v.wantStart("kept")
}
