package hasetup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// settingSteps loads the daemon's configuration. If that has no pool yet, it returns the step that
// appends the cluster's settings. Existing lines never change.
func (s *setup) settingSteps() ([]step, error) {
	text, err := input.ReadText(s.path(config.DefaultFile), config.MaxFileBytes)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	wanted, err := s.render("tarn.yaml")
	if err != nil {
		return nil, err
	}
	var written config.Config
	if err := written.Parse(config.DefaultFile, text); err != nil {
		return nil, err
	}
	var steps []step
	if len(written.Pools)+len(written.Hosts) == 0 {
		added := wanted
		if written.Mode == "" {
			added = "mode: " + config.Controller + "\n" + wanted
		}
		text += "\n" + added
		steps = []step{{"Add to " + config.DefaultFile + ":" + indent(added), func(context.Context) error { return s.write(config.DefaultFile, text, 0o644) }}}
	}
	s.cfg = s.defaults()
	if err := s.cfg.Parse(config.DefaultFile, text); err != nil {
		return nil, err
	}
	if err := s.cfg.Complete(); err != nil {
		return nil, err
	}
	if !s.fits(s.cfg) {
		return nil, fmt.Errorf("%s does not fit the cluster: keep only pools below %s, and give it these settings:%s", config.DefaultFile, s.Pool, indent(wanted))
	}
	return steps, nil
}

// fits reports whether all pools of a configuration move with the ZFS pool.
func (s *setup) fits(c config.Config) bool {
	return c.HasMovablePools() && !slices.ContainsFunc(c.Pools, func(p config.Pool) bool { return zfs.PoolOf(p.Parent) != s.Pool })
}

func indent(lines string) string {
	return strings.ReplaceAll("\n"+strings.TrimSpace(lines), "\n", "\n     ")
}
