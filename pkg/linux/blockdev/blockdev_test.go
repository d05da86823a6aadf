package blockdev

import (
	"os"
	"path/filepath"
	"testing"
)

// host is a Host whose /proc and /sys are temporary directories.
type host struct {
	*testing.T
	*Host
}

func newHost(t *testing.T) host {
	t.Helper()
	return host{t, &Host{Proc: t.TempDir(), Sys: t.TempDir(), Number: Number}}
}

func (h host) write(path, text string) {
	h.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		h.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		h.Fatal(err)
	}
}
