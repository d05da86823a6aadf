// Package join connects a machine outside a Kubernetes cluster. With a token, it gets its own certificate,
// the shared keys and its settings.
package join

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/report"
)

// startTimeout limits the wait for the restarted daemon.
const startTimeout = 2 * time.Minute

// Host is the machine that joins.
type Host struct {
	ConfigFile string
	Runner     Runner
	// Volumes lists the volumes of the readable pools, and returns an error for the other pools.
	Volumes func(context.Context, config.Config) ([]report.Entry, error)
	// Ping returns an error unless the daemon answers.
	Ping func(context.Context, config.Config) error
	// SetUp does the work of `tarn init`, and creates the parents of the given pools.
	SetUp func(ctx context.Context, newPools []string) error
	// Listen is net.Listen outside tests.
	Listen func(network, address string) (net.Listener, error)
	// Root precedes the fixed paths of a failover pair. It is empty outside tests.
	Root string
}

// Runner runs a command and returns its output.
type Runner interface {
	Run(ctx context.Context, c run.Cmd) ([]byte, error)
}

// file is a file that only root may read.
type file struct{ path, text string }

func (h Host) writeSettings(text string) error {
	old, err := input.ReadText(h.ConfigFile, config.MaxFileBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return writeFiles([]file{{h.ConfigFile, text}})
	}
	if err == nil && old != text {
		err = rewrite(h.ConfigFile, text)
	}
	if err != nil {
		return fmt.Errorf("cannot write %s: %w", h.ConfigFile, err)
	}
	return nil
}

func writeFiles(files []file) error {
	for _, f := range files {
		if err := errors.Join(atomicfile.MkdirAll(filepath.Dir(f.path), 0o700), atomicfile.Replace(f.path, []byte(f.text), 0o600)); err != nil {
			return fmt.Errorf("cannot write %s: %w", f.path, err)
		}
	}
	return nil
}

// rewrite replaces the text of a file. It keeps the file's mode, and any symbolic link to the file.
func rewrite(path, text string) error {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	return atomicfile.Replace(path, []byte(text), info.Mode().Perm())
}

func (h Host) systemctl(ctx context.Context, args ...string) error {
	if _, err := h.Runner.Run(ctx, run.Cmd{Tool: "systemctl", Args: args}); err != nil {
		return fmt.Errorf("cannot %s %s: %w: on a host without Tarn's units, pass --start=false", args[0], args[len(args)-1], err)
	}
	return nil
}

// restart enables and restarts Tarn, and waits until it answers.
func (h Host) restart(ctx context.Context, c config.Config) error {
	for _, verb := range []string{"enable", "restart"} {
		if err := h.systemctl(ctx, verb, "tarn"); err != nil {
			return err
		}
	}
	if err := atomicfile.SyncUnitLinks(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	err := ctx.Err()
	for range (retry.Backoff{First: 50 * time.Millisecond, Max: time.Second}).Attempts(ctx) {
		if err = h.Ping(ctx, c); err == nil {
			return nil
		}
	}
	return fmt.Errorf("cannot reach Tarn after its restart: %w: see `journalctl -u tarn`", err)
}
