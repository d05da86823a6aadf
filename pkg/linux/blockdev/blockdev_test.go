package blockdev

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/linux/procs"
)

// host is a Host whose /proc and /sys are temporary directories.
type host struct {
	*testing.T
	*Host
}

func newHost(t *testing.T) host {
	t.Helper()
	proc := t.TempDir()
	return host{t, &Host{Proc: proc, Sys: t.TempDir(), Processes: procs.Reader{Dir: proc, Timeout: time.Minute}, Number: Number}}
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
