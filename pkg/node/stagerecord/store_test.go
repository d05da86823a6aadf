package stagerecord

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newRecordStore(t *testing.T) Store {
	l := Store{Dir: filepath.Join(t.TempDir(), "a", "state")}
	must(t, l.Open())
	return l
}

func TestRecordsAreFoundByVolumeAndByPath(t *testing.T) {
	l := newRecordStore(t)
	a := &Stage{
		VolumeID: "tank/a", StagingPath: "/s/1", Protocol: volume.ISCSI, Type: volume.Mount.String(), FSType: "xfs",
		Target: attach.Target{IQN: "iqn.2026-01.a:b", Portals: []string{"192.0.2.1:3260"}, LUN: 1, Serial: "0"}, Boot: "b", Major: 8, Minor: 16,
	}
	second := &Stage{VolumeID: "tank/a", StagingPath: "/s/2"}
	b := &Stage{VolumeID: "tank/b", StagingPath: "/s/1"}
	p := &Publish{VolumeID: "tank/a", TargetPath: "/s/1", Mode: volume.SingleNodeWriter, Boot: "b", Root: "/"}
	for _, r := range []*Stage{a, second, b} {
		must(t, l.SaveStage(r))
	}
	must(t, l.SavePublish(p))

	got, err := l.ReadStage("tank/a", "/s/1")
	must(t, err)
	if diff := cmp.Diff(a, got); diff != "" {
		t.Error(diff)
	}
	gotP, err := l.ReadPublish("tank/a", "/s/1")
	must(t, err)
	if diff := cmp.Diff(p, gotP); diff != "" {
		t.Error(diff)
	}
	count := func(want int) func([]*Stage, error) {
		return func(all []*Stage, err error) {
			t.Helper()
			if must(t, err); len(all) != want {
				t.Errorf("%d records, want %d", len(all), want)
			}
		}
	}
	count(3)(l.ListStages(""))
	count(2)(l.ListStages("tank/a"))
	count(2)(l.ListStagesAt("/s/1"))
	count(0)(l.ListStages("tank/c"))
	must(t, l.RemoveStage(a))
	must(t, l.RemoveStage(a))
	count(2)(l.ListStages(""))
	if r, err := l.ReadStage("tank/a", "/s/1"); r != nil || err != nil {
		t.Errorf("got %v, %v", r, err)
	}
	must(t, l.RemovePublish("tank/a", "/s/1"))
	if r, err := l.ReadPublish("tank/a", "/s/1"); r != nil || err != nil {
		t.Errorf("got %v, %v", r, err)
	}
}

func TestOtherFilesInTheStateDirectoryAreIgnored(t *testing.T) {
	l := newRecordStore(t)
	for _, name := range []string{"README", "stage-backup", "other.json"} {
		must(t, os.WriteFile(filepath.Join(l.Dir, name), []byte("x"), 0o600))
	}
	all, err := l.ListStages("")
	if err != nil || len(all) != 0 {
		t.Errorf("got %v, %v", all, err)
	}
}

func TestInterruptedWritesAreCleanedUp(t *testing.T) {
	l := newRecordStore(t)
	left := atomicfile.TempPath(l.StageFile("tank/v", "/s"))
	must(t, os.WriteFile(left, []byte("{"), 0o600))
	must(t, l.Open())
	if _, err := os.Stat(left); !os.IsNotExist(err) {
		t.Errorf("it is still there: %v", err)
	}
}
