package join

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/report"
)

// startTimeout limits the wait for the restarted daemon.
const startTimeout = 2 * time.Minute

// Host is the storage host that joins a router.
type Host struct {
	ConfigFile string
	Runner     Runner
	// Volumes lists the volumes of the readable pools, and returns an error for the other pools.
	Volumes func(context.Context, config.Config) ([]report.Entry, error)
	// Ping returns an error unless the daemon answers.
	Ping func(context.Context, config.Config) error
}

// file is a file that only root may read.
type file struct{ path, text string }

// JoinRouter stores the secrets, enables the listeners for routers, and removes the credentials of an
// earlier join. With start, it also stops the sidecars and restarts Tarn. A refusal changes nothing.
func (h Host) JoinRouter(ctx context.Context, s Secrets, start bool, out io.Writer) error {
	before, err := readSettings(h.ConfigFile)
	if err != nil {
		return err
	}
	after, err := before.withListeners()
	if err != nil {
		return err
	}
	if err := h.checkAuthority(ctx, before.Config, s); err != nil {
		return err
	}
	files, note, err := h.keyFiles(ctx, before.Config, s.master)
	if err != nil {
		return err
	}
	for _, name := range certFiles {
		files = append(files, file{filepath.Join(after.Directory.CertDir, name), string(s.entries[name])})
	}
	if err := writeFiles(files); err != nil {
		return err
	}
	if after.text != before.text {
		if err := rewrite(h.ConfigFile, after.text); err != nil {
			return fmt.Errorf("cannot write %s: %w", h.ConfigFile, err)
		}
	}
	if err := removeCredentials(filepath.Dir(h.ConfigFile)); err != nil {
		return fmt.Errorf("cannot remove the credentials of an earlier join: %w", err)
	}
	if _, err := fmt.Fprintf(out, "%sstored the host certificate in %s\n", note, after.Directory.CertDir); err != nil {
		return err
	}
	state := "stop any sidecars, and restart Tarn"
	if start {
		if err := h.restart(ctx, after.Config); err != nil {
			return err
		}
		state = fmt.Sprint("restarted Tarn, which accepts routers on port ", after.Routing.Port)
	}
	_, err = fmt.Fprintf(out, "%s\nNext: add this to router.pools in the chart's values:\n%s", state, after.routerEntries())
	return err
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

// removeCredentials undoes Credentials.Store.
func removeCredentials(dir string) error {
	variables := filepath.Join(dir, variablesFile)
	if _, err := os.Stat(variables); !errors.Is(err, fs.ErrNotExist) {
		if err := setVariables(variables, clusterFlags("", "", "", "")); err != nil {
			return err
		}
	}
	var errs []error
	for _, name := range []string{kubeconfigFile, tokenFile, authorityFile} {
		errs = append(errs, atomicfile.Remove(filepath.Join(dir, name)))
	}
	return errors.Join(errs...)
}

// restart stops the sidecars, which would compete with those of the router, and restarts Tarn.
func (h Host) restart(ctx context.Context, c config.Config) error {
	// Disabling a template disables all its instances.
	for _, args := range [][]string{
		{"disable", "--no-reload", "tarn-sidecar@.service"}, {"stop", "tarn-sidecar@*.service"}, {"enable", "tarn"}, {"restart", "tarn"},
	} {
		if _, err := h.Runner.Run(ctx, run.Cmd{Tool: "systemctl", Args: args}); err != nil {
			return fmt.Errorf("cannot %s %s: %w: on a host without Tarn's units, pass --start=false", args[0], args[len(args)-1], err)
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
