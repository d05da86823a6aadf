//go:build guest

package e2e

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// recordProcesses returns a file that receives the arguments and the environment of each zfs
// command of the daemon. Sampling the process list could miss a command.
func recordProcesses(t *testing.T) string {
	t.Helper()
	file, wrapper := filepath.Join(t.TempDir(), "processes"), filepath.Join(host.Tools, "zfs")
	script := fmt.Sprintf("#!/bin/sh\n{ printf '%%s\\n' \"$*\"; export -p; } >>%s\nexec %s \"$@\"\n", file, must[string](t, "find zfs")(exec.LookPath("zfs")))
	if err := os.WriteFile(wrapper, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.Remove(wrapper); err != nil {
			t.Error(err)
		}
	})
	return file
}

// wantNoTrace searches the daemon's commands, log, files and pool for the secrets.
func wantNoTrace(t *testing.T, processes string, secrets [][]byte) {
	t.Helper()
	// The marker proves that the right place was read.
	search := func(place, marker string, data []byte) {
		if !bytes.Contains(data, []byte(marker)) {
			t.Errorf("%s: %q is missing", place, marker)
		}
		for i, secret := range secrets {
			for _, form := range [][]byte{secret, hex.AppendEncode(nil, secret), base64.RawStdEncoding.AppendEncode(nil, secret)} {
				if bytes.Contains(data, form) {
					t.Errorf("%s: found secret %d", place, i)
				}
			}
		}
	}
	realhost.Sh(t, "zpool", "sync", host.Pool.Name)
	search("processes", "keyformat=raw", readSparse(t, processes))
	search("log", "keyformat=raw", []byte(host.Daemon.Log()))
	search("properties", "ciphertext", []byte(realhost.Sh(t, "zfs", "get", "-rH", "all", host.Pool.Name)))
	search("history", "load-key", []byte(realhost.Sh(t, "zpool", "history", "-i", host.Pool.Name)))
	if !testing.Short() { // the other tests have written too much for a short run
		search("pool image", "pool_guid", readSparse(t, filepath.Join(host.Pool.Dir, host.Pool.Name+".img")))
	}
	for _, dir := range []string{filepath.Join(host.Daemon.Dir, "state"), filepath.Join(host.Daemon.Dir, "run"), "/etc/exports.d", "/dev/shm"} {
		err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.Type().IsRegular() {
				search(path, "", readSparse(t, path))
			}
			return err
		})
		if err != nil {
			t.Error(err)
		}
	}
}

// readSparse returns a file's content without its holes.
func readSparse(t *testing.T, path string) (data []byte) {
	t.Helper()
	f := must[*os.File](t, "open")(os.Open(path))
	defer f.Close()
	for end := int64(0); ; {
		start, err := f.Seek(end, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return data
		}
		must[int64](t, "seek")(start, err)
		end = must[int64](t, "seek")(f.Seek(start, unix.SEEK_HOLE))
		data = append(data, make([]byte, end-start)...)
		must[int](t, "read")(f.ReadAt(data[int64(len(data))-(end-start):], start))
	}
}
