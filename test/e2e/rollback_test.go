//go:build guest

package e2e

import (
	"context"
	"encoding/json"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/test/lab/markdown"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// volumeSnapshot takes a snapshot as external-snapshotter does. The returned function deletes it, and
// also runs at the end of the test.
func (l *testVolume) volumeSnapshot(name string) (remove func()) {
	l.t.Helper()
	id := must[*csi.CreateSnapshotResponse](l.t, "CreateSnapshot")(controllerV1().CreateSnapshot(deadline(l.t), &csi.CreateSnapshotRequest{
		Name: "snapshot-" + name, SourceVolumeId: l.id,
		Parameters: map[string]string{"csi.storage.k8s.io/volumesnapshot/name": name, "csi.storage.k8s.io/volumesnapshot/namespace": "shop"},
	})).GetSnapshot().GetSnapshotId()
	remove = func() {
		ctx, cancel := context.WithTimeout(context.Background(), rpcTimeout)
		defer cancel()
		must[*csi.DeleteSnapshotResponse](l.t, "DeleteSnapshot")(controllerV1().DeleteSnapshot(ctx, &csi.DeleteSnapshotRequest{SnapshotId: id}))
	}
	l.t.Cleanup(remove)
	return remove
}

func (l *testVolume) writeSynced(text string) {
	l.t.Helper()
	writeFile(l.t, l.data(), text)
	unix.Sync()
}

func (l *testVolume) expandTo(bytes int64) {
	l.t.Helper()
	must[*csi.ControllerExpandVolumeResponse](l.t, "ControllerExpandVolume")(controllerV1().ControllerExpandVolume(deadline(l.t),
		&csi.ControllerExpandVolumeRequest{VolumeId: l.id, CapacityRange: &csi.CapacityRange{RequiredBytes: bytes}}))
}

// wantPodSees starts a pod, and checks its file and that its filesystem has more than the given size.
func (l *testVolume) wantPodSees(text string, moreThanBytes int64) {
	l.t.Helper()
	l.up()
	var st unix.Statfs_t
	err := unix.Statfs(l.target(), &st)
	if got := must[[]byte](l.t, "read")(os.ReadFile(l.data())); err != nil || string(got) != text || int64(st.Blocks)*st.Bsize <= moreThanBytes {
		l.t.Errorf("the pod reads %q on %d bytes, want %q on more than %d: %v", got, int64(st.Blocks)*st.Bsize, text, moreThanBytes, err)
	}
	l.stopPod()
}

// wantRollbackRefused returns the command's stdout.
func wantRollbackRefused(t *testing.T, why string, args ...string) string {
	t.Helper()
	out, err := host.Daemon.Command(deadline(t), append([]string{"rollback"}, args...)...)
	if err == nil || !strings.Contains(strings.Join(strings.Fields(err.Error()), " "), why) {
		t.Fatalf("rollback %q was not refused with %q: %v\n%s", args, why, err, out)
	}
	t.Logf("%v\n%s", err, out)
	return out
}

// followRollbackPage runs the tarn commands of the manual's procedure. It confirms with --yes.
func followRollbackPage(t *testing.T) {
	t.Helper()
	page := markdown.Parse(string(must[[]byte](t, "read the page")(os.ReadFile("../../docs/operations.md"))))
	var last string
	for _, block := range page.Section("roll-a-volume-back") {
		for _, c := range must[[]markdown.Command](t, "parse the commands")(block.Commands()) {
			line, isTarn := strings.CutPrefix(strings.Join(c.Argv, " "), "kubectl tarn ")
			if !isTarn {
				continue
			}
			if strings.HasPrefix(line, "rollback ") {
				line += " --yes"
			}
			last = tarn(t, strings.Fields(line)...)
			t.Logf("%s:\n%s", line, last)
		}
	}
	if !strings.HasPrefix(last, "rolled back shop/data") {
		t.Fatalf("the procedure ended with %q", last)
	}
}

// A thick, locked disk that was expanded after its snapshot returns to it, and keeps its size.
func TestRollbackProcedureOfTheManual(t *testing.T) {
	startPlugins(t)
	k := kinds[1].withKey()
	l := createV1(t, k, "rollback", k.sizeBytes, nil, map[string]string{
		"thin": "false", "relock": "onUnpublish", "csi.storage.k8s.io/pvc/name": "data", "csi.storage.k8s.io/pvc/namespace": "shop",
	}).temporary()
	l.volumeSnapshot("blank")
	l.up()
	l.writeSynced("old")
	l.volumeSnapshot("before-upgrade")
	l.writeSynced("new")
	l.expandTo(2 * k.sizeBytes)
	wantRollbackRefused(t, "published to node-1", l.id, "before-upgrade", "--yes")
	l.stopPod()
	claim := wantRollbackRefused(t, "before the first mkfs", l.id, "blank", "--yes")
	if !strings.Contains(claim, "name: data-restored") {
		t.Errorf("the claim is\n%s", claim)
	}
	reserved := l.zfsProperty("refreservation")

	followRollbackPage(t)
	if got := l.zfsProperty("refreservation") + l.zfsProperty("tarn:rollback") + l.zfsProperty("keystatus"); got != reserved+"-unavailable" {
		t.Errorf("the reservation, the mark and the key are %q; the reservation was %s", got, reserved)
	}
	e := inventory(t)[l.id]
	if e.SizeBytes != 2*k.sizeBytes || e.ReservedBytes < e.SizeBytes || e.DataBytes <= 0 || e.DataBytes+e.SnapshotBytes+e.ReservedBytes != e.UsedBytes {
		t.Errorf("the volume is %+v", e)
	}
	l.wantPodSees("old", k.sizeBytes)
}

// A share returns to another tool's snapshot, at the cost of that tool's newer ones.
func TestRollbackPastForeignSnapshots(t *testing.T) {
	l := create(t, kinds[0], "foreign").temporary()
	dataset := l.datasetName()
	for i := range 2 {
		if err := writeVolume(l.id, strconv.Itoa(i)); err != nil {
			t.Fatal(err)
		}
		realhost.Sh(t, "zfs", "snapshot", dataset+"@auto "+strconv.Itoa(i))
	}
	realhost.Sh(t, "zfs", "bookmark", dataset+"@auto 1", dataset+"#cursor")
	wantRollbackRefused(t, "--destroy-newer", l.id, "auto 0", "--yes")
	wantRollbackRefused(t, "not a terminal", l.id, "auto 0", "--destroy-newer")
	wantPrinted(t, `"rolledBack": true`, "rollback", l.id, "auto 0", "--destroy-newer", "--yes", "-o", "json")
	var list []report.SnapshotEntry
	if err := json.Unmarshal([]byte(tarn(t, "snapshots", l.id, "-o", "json")), &list); err != nil || len(list) != 1 || list[0].Kind != report.KindForeign {
		t.Errorf("the snapshots are %+v: %v", list, err)
	}
	if got, err := readVolume(l.id); got != "0" {
		t.Errorf("the volume holds %q: %v", got, err)
	}
	realhost.Sh(t, "zfs", "destroy", dataset+"@auto 0")
	wantPrinted(t, "no snapshots of "+l.id, "snapshots", l.id)
}
