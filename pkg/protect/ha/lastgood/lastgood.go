// Package lastgood keeps the last working configuration files of a highly available host. A typo
// then neither stops the daemon nor blocks a takeover. Hosts without ha.File have no such copies.
package lastgood

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
)

const (
	// ConfigFile is the copy of the configuration with which the daemon last started.
	ConfigFile  = "/var/lib/tarn/last-good-tarn.yaml"
	clusterFile = "/var/lib/tarn/last-good-ha.yaml"
)

// Files reads and writes below a root directory. The zero value uses this host.
type Files struct{ Root string }

func (f Files) path(name string) string { return filepath.Join(f.Root, name) }

// Cluster is like ha.Read for ha.File. If that file is broken, it returns the error together with the
// last working description, which is nil if none was saved.
func (f Files) Cluster() (*ha.Cluster, error) {
	c, err := ha.Read(f.path(ha.File))
	if err == nil {
		return c, nil
	}
	c, savedErr := ha.Read(f.path(clusterFile))
	return c, errors.Join(err, savedErr)
}

// Covers reports whether the saved ConfigFile can stand in for a file. That holds only for the default configuration
// file of a highly available host.
func (f Files) Covers(file string) bool {
	_, clusterErr := os.Stat(f.path(ha.File))
	_, savedErr := os.Stat(f.path(ConfigFile))
	return file == config.DefaultFile && clusterErr == nil && savedErr == nil
}

// HasChanged is like Covers, but false if the file equals its saved copy. Falling back to the copy would then not help
// a daemon that has failed to start.
func (f Files) HasChanged(file string) bool {
	if !f.Covers(file) {
		return false
	}
	text, err := input.ReadText(f.path(file), config.MaxFileBytes)
	saved, savedErr := input.ReadText(f.path(ConfigFile), config.MaxFileBytes)
	return savedErr == nil && (err != nil || text != saved)
}

// Running returns the configuration of a daemon that was started with a file.
func (f Files) Running(file string) (config.Config, error) {
	if f.Covers(file) {
		file = ConfigFile
	}
	cfg := config.Default()
	if err := cfg.Read(f.path(file)); err != nil {
		return cfg, err
	}
	err := cfg.Complete()
	return cfg, err
}

// CheckFit returns an error if a configuration would not serve the highly available pool.
func (f Files) CheckFit(cfg config.Config) error {
	if c, _ := f.Cluster(); c != nil && !c.Serves(cfg) { // the daemon reports a broken description
		return fmt.Errorf("%s has no movable pool in %s, which is the pool of %s", config.DefaultFile, c.Pool, ha.File)
	}
	return nil
}

// Save copies the files with which the daemon has started. It skips a file that is broken.
func (f Files) Save(running config.Config) error {
	err := f.copy(ha.File, clusterFile, func(text string) bool {
		c, err := ha.Parse(text)
		return err == nil && c.Serves(running)
	})
	if c, _ := f.Cluster(); c == nil || !c.Serves(running) || running.Origin.File != config.DefaultFile {
		return err
	}
	return errors.Join(err, f.copy(config.DefaultFile, ConfigFile, func(text string) bool {
		cfg := config.Default()
		return cfg.Parse(config.DefaultFile, text) == nil
	}))
}

func (f Files) copy(from, to string, works func(text string) bool) error {
	text, err := input.ReadText(f.path(from), config.MaxFileBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil || !works(text) {
		return err
	}
	return errors.Join(atomicfile.MkdirAll(filepath.Dir(f.path(to)), 0o700), atomicfile.Replace(f.path(to), []byte(text), 0o600))
}
