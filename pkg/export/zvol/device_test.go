package zvol

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// udev is triggered only for zvols without a link.
func TestTriggerUnlinkedZvols(t *testing.T) {
	root := t.TempDir()
	file := func(name, text string) {
		t.Helper()
		p := filepath.Join(root, name)
		must(t, os.MkdirAll(filepath.Dir(p), 0o755), os.WriteFile(p, []byte(text), 0o644))
	}
	for i, data := range []string{"S:tank/a\nS:zvol/tank/a\nI:1\n", "S:zvol/tank/b\n", "I:1\nE:X=S:zvol/\n", ""} {
		zd := fmt.Sprintf("zd%d", 16*i)
		file("sys/block/"+zd+"/dev", fmt.Sprintf("230:%d\n", 16*i))
		file("sys/block/"+zd+"/uevent", "")
		if data != "" {
			file(fmt.Sprintf("run/udev/data/b230:%d", 16*i), data)
		}
	}
	file("sys/block/sda/dev", "8:0\n")
	file("sys/block/sda/uevent", "")
	must(t, triggerUnlinkedZvols(root))
	for name, want := range map[string]string{"zd0": "", "zd16": "", "zd32": "change", "zd48": "change", "sda": ""} {
		if got, err := os.ReadFile(filepath.Join(root, "sys/block", name, "uevent")); err != nil || string(got) != want {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

func TestHostDeviceWantsABlockDevice(t *testing.T) {
	dir := t.TempDir()
	for name, make := range map[string]func(string) error{
		"plain file": func(p string) error { return os.WriteFile(p, nil, 0o600) },
		"directory":  func(p string) error { return os.Mkdir(p, 0o700) },
		"dangling":   func(p string) error { return os.Symlink(dir+"/nothing", p) },
		"character":  func(p string) error { return os.Symlink("/dev/null", p) },
		"nothing":    func(string) error { return nil },
	} {
		p := filepath.Join(dir, name)
		must(t, make(p))
		before := listing(t, dir)
		if d, err := HostDevice(p); err == nil {
			t.Errorf("%s: %+v", name, d)
		}
		if after := listing(t, dir); before != after {
			t.Errorf("%s: %q became %q", name, before, after)
		}
	}
}

func listing(t *testing.T, dir string) string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	must(t, err)
	var b strings.Builder
	for _, e := range entries {
		fmt.Fprintln(&b, e)
	}
	return b.String()
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}
