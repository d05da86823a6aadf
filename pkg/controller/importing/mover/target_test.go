package mover_test

import (
	"os"
	"path"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/importing"
	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// largeSectors gives each backstore sectors of 4096 bytes.
type largeSectors struct{ configfs.FS }

func (l largeSectors) Read(file string) (string, error) {
	if path.Base(file) == "block_size" {
		return "4096", nil
	}
	return l.FS.Read(file)
}

func (h *host) savedTargets() string {
	text, err := os.ReadFile(h.bootFile())
	h.must(err)
	return string(text)
}

func TestABootRestoresOnlyTheOldDriversTargets(t *testing.T) {
	h := newHost(t, volume.ISCSI)
	h.MustPublish(rig.To(h.MustCreate(rig.Request("v", volume.ISCSI)), rig.NodeA))
	h.must(h.kernel().MkdirShared("target/iscsi/"+h.Naming.Target(rig.StrayUUID)), h.kernel().MkdirShared("target/iscsi/"+h.Naming.Target(rig.StrayUUID)+"/tpgt_1"))
	for _, c := range []struct {
		step                    importing.Step
		hasTarget, hasBackstore bool
	}{{importing.Move, true, false}, {importing.Return, true, true}, {importing.Move, true, false}, {importing.Finish, false, false}} {
		h.must(os.WriteFile(h.bootFile(), h.dumpTargets(), 0o600)) // democratic-csi saves all targets
		notes := h.do(importing.Prepare, c.step)
		saved := h.savedTargets()
		if strings.Contains(saved, "tarn") || strings.Contains(saved, oldTarget) != c.hasTarget || strings.Contains(saved, `"pvc"`) != c.hasBackstore {
			t.Errorf("%s has saved %s\n%s", c.step, saved, notes)
		}
	}
}

func TestIncompleteTargetsAreNotSaved(t *testing.T) {
	h, unrestored := newHost(t, volume.ISCSI), path.Dir(oldGroup)+"2"
	before := h.savedTargets()
	h.must(h.kernel().MkdirShared(unrestored), h.kernel().MkdirShared(unrestored+"/tpgt_1"))
	h.wantNotes(h.importClaim(), "were not saved")
	if got := h.savedTargets(); got != before {
		t.Errorf("the next boot would restore %s", got)
	}
}
