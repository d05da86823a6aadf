package lastgood

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
	"github.com/tarn-csi/tarn/test/fake/fakeha"
)

const settings = "mode: controller\nhostName: a\nhosts: [{name: a, address: 192.0.2.10, pools: [{name: tank, parent: tank/csi}]}]\n"

// start writes both files, and saves them as a daemon with the given settings does.
func start(t *testing.T, f Files, running, file, description string) config.Config {
	t.Helper()
	cfg := config.Default()
	err := errors.Join(cfg.Parse("", running), cfg.Complete(), os.MkdirAll(filepath.Dir(f.path(ha.File)), 0o700),
		os.WriteFile(f.path(config.DefaultFile), []byte(file), 0o600), os.RemoveAll(f.path(ha.File)))
	if description != "" {
		err = errors.Join(err, os.WriteFile(f.path(ha.File), []byte(description), 0o600))
	}
	cfg.Origin.File = config.DefaultFile
	if err := errors.Join(err, f.Save(cfg)); err != nil {
		t.Fatal(err)
	}
	return cfg
}

func TestATypoReplacesNoWorkingFile(t *testing.T) {
	f := Files{t.TempDir()}
	start(t, f, settings, settings, fakeha.Description)
	if f.HasChanged(config.DefaultFile) {
		t.Error("the working file has a fallback")
	}
	start(t, f, settings, settings+"httpAdress: 1\n", fakeha.Description+"wittness: 1\n")
	if c, err := f.Cluster(); c == nil || err == nil || !f.HasChanged(config.DefaultFile) || !strings.Contains(err.Error(), "wittness") {
		t.Errorf("got %v, %v", c, err)
	}
	otherPool := strings.Replace(settings, "tank/", "tnak/", 1)
	if err := f.CheckFit(start(t, f, otherPool, otherPool, fakeha.Description)); err == nil {
		t.Error("a configuration without the pool fits")
	}
	if cfg, err := f.Running(config.DefaultFile); err != nil || cfg.Pools[0].Parent != "tank/csi" || f.Covers("/etc/tarn/second.yaml") {
		t.Errorf("got %v, %v", cfg.Pools, err)
	}
}

func TestOtherHostsHaveNoFallback(t *testing.T) {
	f := Files{t.TempDir()}
	start(t, f, settings, settings, "")
	if _, err := os.Stat(f.path("/var")); err == nil {
		t.Error("a file was saved")
	}
	start(t, f, settings, settings, fakeha.Description)
	start(t, f, settings, "typo: 1", "")
	_, configErr := f.Running(config.DefaultFile)
	if c, err := f.Cluster(); c != nil || err != nil || configErr == nil {
		t.Errorf("after the setup is undone: %v, %v, %v", c, err, configErr)
	}
}
