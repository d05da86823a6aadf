//go:build guest

package e2e

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
)

// over returns the kind with another protocol, and without other parameters.
func (k kind) over(protocol string) kind {
	k.name, k.parameters = protocol+" "+k.word(), map[string]string{"protocol": protocol}
	return k
}

// switchTo replaces a volume that is up with one of another protocol, through a snapshot.
func (l *testVolume) switchTo(protocol string) *testVolume {
	t := l.t
	t.Helper()
	id := must[*csi.CreateSnapshotResponse](t, "CreateSnapshot")(controllerV1().CreateSnapshot(deadline(t),
		&csi.CreateSnapshotRequest{Name: "switch", SourceVolumeId: l.id})).GetSnapshot().GetSnapshotId()
	next := createV1(t, l.kind.over(protocol), "to-"+protocol+"-"+l.kind.word(), 0, fromSnapshot(id), nil)
	must[*csi.DeleteSnapshotResponse](t, "DeleteSnapshot")(controllerV1().DeleteSnapshot(deadline(t), &csi.DeleteSnapshotRequest{SnapshotId: id}))
	l.down()
	return next
}

// wantConnectedBy checks the protocol of the node's only disk.
func wantConnectedBy(t *testing.T, protocol string) {
	t.Helper()
	if list := connections(t); len(list) == 0 || slices.ContainsFunc(list, func(c string) bool { return !strings.Contains(c, protocol) }) {
		t.Fatalf("the node has the connections %q, want those of %s", list, protocol)
	}
}

// An iSCSI disk becomes an NVMe disk. That is read, written and expanded, and becomes an iSCSI disk again.
func TestLifeOfAnNVMeVolume(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tarn.yaml")
	if err := os.WriteFile(file, []byte(realdaemon.SettingsFor("nvme")), 0o600); err != nil {
		t.Fatal(err)
	}
	startPlugins(t, "--config", file)
	for _, k := range kinds[1:] {
		if k.fsType == "xfs" && testing.Short() {
			continue
		}
		t.Run(k.word(), func(t *testing.T) {
			first, second := rand.Text(), rand.Text()
			l := create(t, k.over("iscsi"), "life-"+k.word())
			l.up()
			writeFile(t, l.data(), first)

			l = l.switchTo("nvme")
			l.upAsReader()
			wantConnectedBy(t, "nvme")
			wantFile(t, l.data(), first)
			if os.WriteFile(l.data(), []byte(second), 0o600) == nil {
				t.Error("a reader can write")
			}
			l.stopPod()

			l.up()
			host.Daemon.Kill()
			writeFile(t, l.data(), second)
			if err := host.Daemon.Start(deadline(t)); err != nil {
				t.Fatal(err)
			}
			l.up() // a restarted kubelet repeats its calls
			l.doubleInUse()
			if e := inventory(t)[l.id]; e.Export != report.ExportOpen || len(e.Conditions) > 0 {
				t.Errorf("the volume is %+v", e)
			}

			l = l.switchTo("iscsi")
			l.up()
			wantConnectedBy(t, "iscsi")
			wantFile(t, l.data(), second)
			l.down()
		})
	}
}
