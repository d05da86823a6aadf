package oldtarget

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// These have the form of the output of targetcli 2.1.53.
const (
	oldBackstore = `{"name": "a", "plugin": "block", "dev": "/dev/zvol/tank/a", "wwn": "1f", "attributes": {"max_unmap_lba_count": 18446744073709551615}}`
	oldEntry     = `{"wwn": "` + target + `", "fabric": "iscsi", "tpgs": [{"chap_password": "<old&>", "luns": [{"storage_object": "/backstores/block/a"}]}]}`
	modules      = `"fabric_modules": [{"name": "iscsi", "discovery_enable_auth": true}]`
	onlyOld      = `{` + modules + `, "storage_objects": [` + oldBackstore + `], "targets": [` + oldEntry + `]}`
	withTarn     = `{` + modules + `, "storage_objects": [{"name": "tarn-1"}, ` + oldBackstore + `], "targets": [` + oldEntry + `,
		{"wwn": "iqn.tarn:empty", "tpgs": [{"node_acls": [{"chap_password": "secret"}]}]},
		{"wwn": "iqn.other-instance", "tpgs": [{"luns": [{"storage_object": "/backstores/block/tarn-1"}]}]}]}`
)

// targetcli implements Runner. It gets the file to save to.
type targetcli func(file string) error

func (f targetcli) Run(_ context.Context, c run.Cmd) ([]byte, error) { return nil, f(c.Args[1]) }

func put(file, content string) error { return os.WriteFile(file, []byte(content), 0o600) }

// newSaver returns a Saver whose second boot file has the given content.
func newSaver(t *testing.T, saved string, tool targetcli) Saver {
	dir := t.TempDir()
	s := Saver{
		Runner: tool, BootFiles: []string{filepath.Join(dir, "missing.json"), filepath.Join(dir, "saveconfig.json")},
		LockFile: filepath.Join(dir, "lock"), ScratchDir: filepath.Join(dir, "scratch"),
		IsTarnTarget:    func(name string) bool { return strings.HasPrefix(name, "iqn.tarn:") },
		IsTarnBackstore: func(name string) bool { return strings.HasPrefix(name, "tarn-") },
	}
	must(t, put(s.BootFiles[1], saved))
	return s
}

func wantSaved(t *testing.T, s Saver, want string) {
	t.Helper()
	parse := func(text string) (value any) {
		decoder := json.NewDecoder(strings.NewReader(text))
		decoder.UseNumber()
		must(t, decoder.Decode(&value))
		return value
	}
	got, err := os.ReadFile(s.BootFiles[1])
	must(t, err)
	if diff := cmp.Diff(parse(want), parse(string(got))); diff != "" {
		t.Errorf("the boot file differs (-want +got):\n%s", diff)
	}
	if entries, err := os.ReadDir(filepath.Dir(s.LockFile)); len(entries) != 2 {
		t.Errorf("want only the boot file and the lock, got %v (%v)", entries, err)
	}
}

func TestSaveOmitsTarn(t *testing.T) {
	s := newSaver(t, withTarn, func(file string) error { return put(file, withTarn) })
	must(t, s.Save(t.Context(), target))
	wantSaved(t, s, onlyOld)
}

func TestSaveKeepsATargetThatTheOldDriverAddsMeanwhile(t *testing.T) {
	later := strings.Replace(onlyOld, `"targets": [`, `"targets": [{"wwn": "iqn.later"}, `, 1)
	s, inKernel := newSaver(t, withTarn, nil), withTarn
	s.Runner = targetcli(func(file string) error {
		dumped := inKernel
		inKernel = later
		return errors.Join(put(file, dumped), put(s.BootFiles[1], later))
	})
	must(t, s.Save(t.Context(), target))
	wantSaved(t, s, later)
}

func TestAFailedSaveChangesNothing(t *testing.T) {
	for name, c := range map[string]struct {
		target string
		tool   targetcli
	}{
		"failure":         {target, func(file string) error { return errors.Join(put(file, withTarn), errors.New("killed")) }},
		"no output":       {target, func(string) error { return nil }},
		"unknown format":  {target, func(file string) error { return put(file, `{"disks": []}`) }},
		"unlisted target": {target + "2", func(file string) error { return put(file, onlyOld) }},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSaver(t, withTarn, c.tool)
			if s.Save(t.Context(), c.target) == nil {
				t.Error("the save has succeeded")
			}
			wantSaved(t, s, withTarn)
		})
	}
}
