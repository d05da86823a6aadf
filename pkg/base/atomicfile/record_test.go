package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"testing"
)

func TestEncodeRecordKeepsTheStoredFormat(t *testing.T) {
	got, err := EncodeRecord(map[string]int{"version": 1})
	if err != nil || string(got) != "{\n  \"version\": 1\n}\n" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestReadAndListRecords(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, content := range map[string]string{"a-1.json": "7", "a-2.json": "{", "a-3": "7", "b.json": "7", TempPath("b.json"): ""} {
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	type outcome struct {
		value                  int
		found, failed, damaged bool
	}
	for path, want := range map[string]outcome{
		"a-1.json":     {value: 7, found: true},
		"a-2.json":     {failed: true, damaged: true},
		"missing.json": {},
		".":            {failed: true},
	} {
		var value int
		found, err := ReadRecord(path, &value)
		if got := (outcome{value, found, err != nil, IsDamaged(err)}); got != want {
			t.Errorf("%s: got %+v (%v), want %+v", path, got, err, want)
		}
	}
	for prefix, want := range map[string][]string{"a-": {"a-1.json", "a-2.json"}, "": {"a-1.json", "a-2.json", "b.json"}} {
		if got, err := ListRecords(".", prefix); err != nil || !slices.Equal(got, want) {
			t.Errorf("prefix %q: got %q, %v", prefix, got, err)
		}
	}
	if _, err := ListRecords("missing", ""); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("missing directory: got %v", err)
	}
}
