package node

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestAWipedDiskIsNotFormattedAgain(t *testing.T) {
	otherNode := func(f volume.Format) func(*env, *vol) {
		return func(e *env, v *vol) {
			e.loseState()
			v.context[volume.KeyFormat] = string(f)
		}
	}
	for name, between := range map[string]func(*env, *vol){
		"old context":                  func(*env, *vol) {},
		"old context after an unstage": func(e *env, v *vol) { must(e.t, e.unstage(v, v.staging)) },
		"old context at another path":  func(e *env, v *vol) { v.staging = e.path("staging/new") },
		"no record, never":             otherNode(volume.FormatNever),
		"no record, resume":            otherNode("resume"),
		"record of an older version": func(e *env, v *vol) {
			r, err := e.s.records.ReadStage(v.id, v.staging)
			must(e.t, err)
			e.loseState()
			r.MarksFormatted = false
			content, err := atomicfile.EncodeRecord(r)
			must(e.t, err)
			must(e.t, os.WriteFile(e.s.records.StageFile(v.id, v.staging), content, 0o600))
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := newEnv(t)
			v := e.disk("pvc-1", ext4())
			must(t, e.stage(v.stageRequest()))
			between(e, v)
			e.Reboot()
			e.start()
			v.lun.Content = ""
			for range 2 { // the first refusal removes the stage record
				wantKind(t, e.stage(v.stageRequest()), fault.Precondition, "will not be formatted", "restore a snapshot")
			}
			if e.count("mkfs") != 1 {
				t.Errorf("effects: %v", e)
			}
		})
	}
}

func TestPruningKeepsStagedAndRecentMarks(t *testing.T) {
	e := newEnv(t)
	v := e.disk("pvc-1", ext4())
	must(t, e.stage(v.stageRequest()))
	serials := []string{v.lun.Serial, "old", "new"}
	for n, serial := range serials {
		must(t, e.s.records.MarkFormatted(serial))
		must(t, os.Chtimes(filepath.Join(e.stateDir, stagerecord.FormattedDir, serial), time.Time{}, time.Unix(int64(n+1), 0)))
	}
	must(t, e.s.records.PruneFormatted(1))
	for _, serial := range serials {
		if marked, err := e.s.records.WasFormatted(serial); err != nil || marked != (serial != "old") {
			t.Errorf("%s is marked: %v, %v", serial, marked, err)
		}
	}
}
