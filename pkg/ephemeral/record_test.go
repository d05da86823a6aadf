package ephemeral

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/fault"
)

func newRecordStore(t *testing.T) recordStore {
	t.Helper()
	l := recordStore{filepath.Join(t.TempDir(), "ephemeral")}
	if err := l.open(); err != nil {
		t.Fatal(err)
	}
	return l
}

func TestRecordsAreReadAsTheyAreWritten(t *testing.T) {
	l := newRecordStore(t)
	if r, err := l.read("csi-1"); r != nil || err != nil {
		t.Errorf("%+v, %v", r, err)
	}
	want := &record{
		Handle: "csi-1", VolumeID: "tank/a", TargetPath: "/t", NodeID: "w@192.0.2.1", Pod: "shop/web-0", State: stateCreated,
		Attributes: map[string]string{"size": "1Gi"}, Parameters: map[string]string{"pool": "tank"}, Bytes: 1 << 30, LimitBytes: 2 << 30,
	}
	for range 2 {
		if err := l.save(want); err != nil {
			t.Fatal(err)
		}
	}
	got, err := l.read("csi-1")
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("%v %s", err, diff)
	}
	if err := l.save(&record{Handle: "csi-2", VolumeID: "tank/b"}); err != nil {
		t.Fatal(err)
	}
	ids, known, err := Volumes(l.dir)
	if list := slices.Sorted(maps.Keys(ids)); !known || err != nil || !slices.Equal(list, []string{"tank/a", "tank/b"}) {
		t.Errorf("%q, %v, %v", list, known, err)
	}
	for range 2 {
		if err := l.remove("csi-1"); err != nil {
			t.Fatal(err)
		}
	}
	if r, err := l.read("csi-1"); r != nil || err != nil {
		t.Errorf("%+v, %v", r, err)
	}
}

// A corrupt or mismatched record must cause an error.
func TestDamagedRecordsAreRefused(t *testing.T) {
	for _, content := range []string{"", "{", `{"version":2,"handle":"csi-1"}`, `{"version":1,"handle":"csi-2"}`} {
		l := newRecordStore(t)
		if err := os.WriteFile(l.name("csi-1"), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if r, err := l.read("csi-1"); r != nil || err == nil || fault.Kind(err) != nil {
			t.Errorf("%q: %+v, %v", content, r, err)
		}
	}
	l := newRecordStore(t)
	if err := os.WriteFile(l.name("csi-1"), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, known, err := Volumes(l.dir); known || err == nil {
		t.Errorf("%v, %v", known, err)
	}
	if _, known, err := Volumes(filepath.Join(l.dir, "nothing")); known || err != nil {
		t.Errorf("%v, %v", known, err)
	}
}

// Startup removes the temporary files of interrupted writes and keeps all other files.
func TestUnfinishedRecordsAreRemoved(t *testing.T) {
	l := newRecordStore(t)
	if err := l.save(&record{Handle: "csi-1"}); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(atomicfile.TempPath(l.name("csi-2")), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(l.stagingPath("csi-1"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := l.open(); err != nil {
		t.Fatal(err)
	}
	if entries, err := os.ReadDir(l.dir); err != nil || len(entries) != 2 {
		t.Errorf("%v, %v", entries, err)
	}
}
