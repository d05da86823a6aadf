package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

func TestARecordThatCannotBeUsedStopsTheCall(t *testing.T) {
	for name, content := range map[string]string{
		"truncated":      `{"version":1,`,
		"empty":          ``,
		"later version":  `{"version":2,"volumeID":"tank/pvc-1","stagingPath":"PATH","targetPath":"PATH"}`,
		"another volume": `{"version":1,"volumeID":"tank/pvc-2","stagingPath":"PATH","targetPath":"PATH"}`,
		"another path":   `{"version":1,"volumeID":"tank/pvc-1","stagingPath":"/x","targetPath":"/x"}`,
	} {
		e := newEnv(t)
		v := e.disk("pvc-1", ext4())
		target := e.path("t")
		must(t, e.stage(v.stageRequest()))
		must(t, e.publish(v.publishRequest(target)))
		for _, file := range []string{
			e.s.records.PublishFile(v.id, target), e.s.records.StageFile(v.id, v.staging),
		} {
			path := v.staging
			if file == e.s.records.PublishFile(v.id, target) {
				path = target
			}
			must(t, os.WriteFile(file, []byte(strings.ReplaceAll(content, "PATH", path)), 0o600))
			before := len(e.Effects)
			calls := map[string]error{"publish": e.publish(v.publishRequest(target)), "unpublish": e.unpublish(v, target)}
			if path == v.staging {
				calls = map[string]error{"stage": e.stage(v.stageRequest()), "unstage": e.unstage(v, v.staging)}
			}
			for call, err := range calls {
				if err == nil || fault.Kind(err) != nil || !strings.Contains(err.Error(), file) {
					t.Errorf("%s, %s: got %v", name, call, err)
				}
			}
			if len(e.Effects) != before {
				t.Errorf("%s: unexpected side effects: %v", name, e.Effects[before:])
			}
		}
	}
}

func TestAStateDirectoryThatCannotBeUsed(t *testing.T) {
	e := newEnv(t)
	v := e.nfs("pvc-1")
	must(t, os.RemoveAll(e.stateDir))
	wantKind(t, e.stage(v.stageRequest()), fault.Unavailable, e.stateDir)
	must(t, os.WriteFile(e.stateDir, nil, 0o600))
	if _, err := New(e.config()); err == nil {
		t.Error("a file was taken for a state directory")
	}
}

func TestHostDiskRemovesOnlyWhatItShould(t *testing.T) {
	d, dir := hostDisk{}, t.TempDir()
	file, sub := filepath.Join(dir, "f"), filepath.Join(dir, "d")
	must(t, d.mkfile(file))
	must(t, d.mkdir(sub))
	if err := d.mkfile(file); err == nil {
		t.Error("an existing file was taken over")
	}
	must(t, os.Symlink(sub, filepath.Join(dir, "link")))
	for what, err := range map[string]error{
		"rmdir of a file":       d.rmdir(file),
		"rmdir of a link":       d.rmdir(filepath.Join(dir, "link")),
		"unlink of a directory": d.rmfile(sub),
		"file below a file":     d.mkfile(filepath.Join(file, "x")),
		"file over a link":      d.mkfile(filepath.Join(dir, "link")),
	} {
		if err == nil {
			t.Errorf("%s was done", what)
		}
	}
	must(t, d.rmfile(file))
	must(t, d.rmdir(sub))
}
