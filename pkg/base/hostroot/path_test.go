package hostroot

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestHostPathFindsTheToolsOfDebianAndNixOS(t *testing.T) {
	root := t.TempDir()
	t.Setenv("PATH", root+strings.ReplaceAll(hostPath, ":", ":"+root))
	for _, tool := range []string{"/usr/sbin/zfs", "/run/wrappers/bin/mount", "/run/current-system/sw/bin/iscsiadm"} {
		if err := os.MkdirAll(filepath.Dir(root+tool), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(root+tool, nil, 0o700); err != nil {
			t.Fatal(err)
		}
		if got, err := exec.LookPath(filepath.Base(tool)); err != nil || got != root+tool {
			t.Errorf("%s: found %q, %v", tool, got, err)
		}
	}
}
