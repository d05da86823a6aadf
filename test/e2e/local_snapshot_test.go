//go:build guest

package e2e

import (
	"errors"
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// mountAsAtBoot replaces Tarn's mount. With OpenZFS 2.1, only a dataset that `zfs mount` has mounted shows its snapshots in .zfs.
func (l *testVolume) mountAsAtBoot() {
	l.t.Helper()
	realhost.Sh(l.t, "zfs", "unmount", l.datasetName())
	realhost.Sh(l.t, "zfs", "mount", l.datasetName())
}

func TestLocalLookIntoSnapshotsStacksNoMounts(t *testing.T) {
	v := createV1(t, kinds[0], "looked", kinds[0].sizeBytes, nil, map[string]string{"localAccess": "true"})
	v.mountAsAtBoot()
	v.up()
	realhost.Sh(t, "zfs", "snapshot", v.datasetName()+"@seen")
	pod := v.startPod()
	for range 3 {
		pod.succeeds("ls /srv/.zfs/snapshot/seen/")
	}
	if count := strings.Count(realhost.Sh(t, "cat", "/proc/self/mountinfo"), " "+v.info["share"]+"/.zfs/snapshot/seen "); count > 1 {
		t.Errorf("the host has %d mounts of the snapshot", count)
	}
	pod.stop()
	client := must[*zfs.Client](t, "create a client")(zfs.New(run.New(logrus.New()), rpcTimeout))
	if failures, err := client.DestroyEach(deadline(t), []string{v.datasetName() + "@seen"}); err != nil || len(failures) > 0 {
		t.Error(failures, err)
	}
	v.down()
}

func TestLocalLookIntoSnapshotsPreventsNoDeletion(t *testing.T) {
	v := createV1(t, kinds[0], "browsed", kinds[0].sizeBytes, nil, map[string]string{"localAccess": "true"})
	realhost.Sh(t, "zfs", "set", "snapdir=hidden", v.datasetName()) // Tarn keeps a chosen value
	v.mountAsAtBoot()
	v.up()
	v.writeSynced("kept")
	var ids []string
	for _, name := range []string{"first", "second"} {
		r := must[*csi.CreateSnapshotResponse](t, "CreateSnapshot")(controllerV1().CreateSnapshot(deadline(t), &csi.CreateSnapshotRequest{SourceVolumeId: v.id, Name: name}))
		ids = append(ids, r.GetSnapshot().GetSnapshotId())
	}
	remove := func(id string) error {
		_, err := controllerV1().DeleteSnapshot(deadline(t), &csi.DeleteSnapshotRequest{SnapshotId: id})
		return err
	}
	round := v.datasetName() + "@round"
	realhost.Sh(t, "zfs", "snapshot", round)
	pod, dir := v.startPod(), v.info["share"]+"/.zfs/snapshot/"
	for _, name := range []string{"first", "second", "round"} {
		if pod.succeeds("test -e /srv/.zfs/snapshot/" + name + "/data") {
			t.Error("the pod can read a snapshot, contrary to the manual")
		}
		realhost.Sh(t, "grep", " "+dir+name+" ", "/proc/self/mountinfo")
	}
	pod.stop()

	administrator := startOnHost(t, "chdir shift or die; ready; sleep", dir+"first")
	// Replication and backups destroy their snapshots in a channel program.
	client := must[*zfs.Client](t, "create a client")(zfs.New(run.New(logrus.New()), rpcTimeout))
	used := v.datasetName() + "@first"
	if failures, err := client.DestroyEach(deadline(t), []string{round, used}); err != nil || len(failures) != 1 || !errors.Is(failures[used], zfs.ErrBusy) {
		t.Errorf("only the snapshot in use must remain: %v, %v", failures, err)
	}
	wantFailure(t, remove(ids[0]), "in use")
	administrator.stop()
	if err := remove(ids[0]); err != nil {
		t.Fatal(err)
	}
	v.down()
	if err := remove(ids[1]); err != nil {
		t.Error(err)
	}
}
