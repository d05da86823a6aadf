//go:build guest

package lio

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
	"github.com/tarn-csi/tarn/pkg/datapath/export/zvol"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	testpoll "github.com/tarn-csi/tarn/test/poll"
)

// These tests change the machine's pools, targets and sessions, so they run only in a guest
// (hack/vm). They fail if a prerequisite is missing.

const guestPool = "tarnexport"

// TestMain creates the pool that all guest tests use.
func TestMain(m *testing.M) {
	if os.Getenv("TARN_GUEST") != "1" {
		fmt.Fprintln(os.Stderr, "these tests are for the inside of a guest (hack/vm)")
		os.Exit(1)
	}
	os.Exit(runInPool(m))
}

func runInPool(m *testing.M) int {
	dir, err := os.MkdirTemp("", "tarn-export")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer func() { _ = os.RemoveAll(dir) }()
	file := filepath.Join(dir, "pool")
	if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Truncate(file, 2<<30)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	if out, err := command("zpool", "create", "-m", "none", guestPool, file); err != nil {
		fmt.Fprintln(os.Stderr, err, out)
		return 1
	}
	code := m.Run()
	if out, err := command("zpool", "destroy", guestPool); err != nil {
		fmt.Fprintln(os.Stderr, err, out)
		return 1
	}
	return code
}

func TestGuestContract(t *testing.T) { testContract(t, sparingHost) }

// sparingHost returns a real host that reuses zvols, for tests that do not need new ones.
func sparingHost(t *testing.T) *host {
	t.Helper()
	h := guestHost(t)
	h.zvol = func(t *testing.T) string {
		t.Helper()
		var path string
		if n := len(spare); n > 0 {
			path, spare = spare[n-1], spare[:n-1]
		} else {
			path = newZvol(t)
		}
		t.Cleanup(func() {
			if !t.Failed() {
				spare = append(spare, path)
			}
		})
		return path
	}
	return h
}

// spare holds the zvols that are available for reuse.
var spare []string

// guestHost returns a real host that creates a new zvol for each volume.
func guestHost(t *testing.T) *host {
	t.Helper()
	h := &host{fs: configfs.NewHost(configfs.Root), device: zvol.HostDevice}
	if _, err := h.fs.List(fabricDir); err != nil {
		t.Fatalf("the target modules are not loaded: %v", err)
	}
	h.zvol = newZvol
	h.listen = func(t *testing.T, address string) func() {
		t.Helper()
		l, err := net.Listen("tcp", address)
		must(t, err)
		return func() { _ = l.Close() }
	}
	return h
}

var (
	zvolMu    sync.Mutex
	zvolCount int
)

// newZvol creates a zvol without waiting for its device.
func newZvol(t *testing.T) string {
	t.Helper()
	zvolMu.Lock()
	zvolCount++
	name := fmt.Sprintf("%s/v%d", guestPool, zvolCount)
	zvolMu.Unlock()
	sh(t, "zfs", "create", "-s", "-V", fmt.Sprint(zvolBytes), "-o", "volmode=dev", name)
	return zvoldev.Link(name)
}

// zvolName returns the dataset name for a zvol's device path.
func zvolName(path string) string { return strings.TrimPrefix(path, zvoldev.Link("")) }

// destroy destroys the zvol at a device path, which udev may still have open.
func destroy(t *testing.T, path string) {
	t.Helper()
	testpoll.Retry(t, "the end of "+path, func() error { return realhost.Run("zfs", "destroy", zvolName(path)) })
}

func command(argv ...string) (string, error) {
	out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w", strings.Join(argv, " "), err)
	}
	return strings.TrimSpace(string(out)), err
}

// sh runs a command that must succeed and returns its output.
func sh(t *testing.T, argv ...string) string {
	t.Helper()
	out, err := command(argv...)
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return out
}
