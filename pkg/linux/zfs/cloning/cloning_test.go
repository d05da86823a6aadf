package cloning

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyAFaultyVersionLosesItsCloning(t *testing.T) {
	for version, want := range map[string]string{"2.3.2-2": "0\n", "2.4.3-1": "0\n", "2.3.9-1": "1\n", "2.4.4-1": "1\n"} {
		root := hostWith(t, version)
		file := filepath.Join(root, parameter)
		if err := os.WriteFile(file, []byte("1\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		hasChanged, err := TurnOff(root)
		got, readErr := os.ReadFile(file)
		if err := errors.Join(err, readErr); err != nil || string(got) != want || hasChanged != (want == "0\n") {
			t.Errorf("%s: the parameter is %q, changed: %t, %v; want %q", version, got, hasChanged, err, want)
		}
		if hasChanged, err := TurnOff(root); hasChanged || err != nil || Assess(os.DirFS(root)).Exists() {
			t.Errorf("%s: the second call gives %t, %v", version, hasChanged, err)
		}
	}
}

func TestTheRiskRemainsWithoutTheParameter(t *testing.T) {
	root := hostWith(t, "2.2.0-1")
	if hasChanged, err := TurnOff(root); hasChanged || err != nil || !Assess(os.DirFS(root)).Exists() {
		t.Errorf("got %t, %v", hasChanged, err)
	}
}

func hostWith(t *testing.T, version string) (root string) {
	t.Helper()
	root = t.TempDir()
	module := filepath.Join(root, "sys/module/zfs")
	if err := errors.Join(os.MkdirAll(module+"/parameters", 0o755), os.WriteFile(module+"/version", []byte(version+"\n"), 0o644)); err != nil {
		t.Fatal(err)
	}
	return root
}
