//go:build guest

package e2e

import (
	"regexp"
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
)

// diskReader matches the log line about the start of Tarn's own child process. The kernel's
// events do not suffice here, because they lack the name of a process that has already ended.
var diskReader = regexp.MustCompile(`msg="child started" command="tarn-diskio `)

// NodeStageVolume stays within its budget of child processes, and one of them reads the disk.
func TestStageBudgets(t *testing.T) {
	// The first login of a node also creates the interface record of open-iscsi.
	first := create(t, kinds[3], "stage-budget-first")
	first.up()
	first.down()

	watch := watchDaemon(t)
	measure := func(what string, most, diskChildren int, l *testVolume) {
		t.Helper()
		what = "NodeStageVolume of " + what + " with " + l.kind.fsType
		direct, _, log := during(t, watch, l.stage)
		most += byTheClock(log)
		t.Logf("%s: %d of %d processes: %s", what, len(direct), most, strings.Join(direct, "; "))
		if err := overBudget(what, direct, most); err != nil {
			t.Error(err)
		}
		if n := len(diskReader.FindAllString(log, -1)); n != diskChildren {
			t.Errorf("%s started tarn-diskio %d times, want %d", what, n, diskChildren)
		}
		l.unstage()
	}
	for _, k := range []kind{diskKind("ext4"), diskKind("xfs")} {
		l := create(t, k, "stage-budget-"+k.word())
		l.publish()
		measure("a blank disk", 9, 3, l) // two children write and remove the mark of an unfinished mkfs
		measure("a formatted disk", 6, 1, l)
		must[*csi.ControllerExpandVolumeResponse](t, "ControllerExpandVolume")(controllerV1().ControllerExpandVolume(deadline(t),
			&csi.ControllerExpandVolumeRequest{VolumeId: l.id, CapacityRange: &csi.CapacityRange{RequiredBytes: 2 * k.sizeBytes}}))
		measure("an expanded disk", 7, 1, l)
		l.unpublish()
		l.remove()
	}
}
