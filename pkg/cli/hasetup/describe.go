package hasetup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"reflect"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
)

var errNoPair = errors.New("this host's entry in the list of hosts lacks the setting failover: follow \"Set up\" in docs/high-availability.md")

// descriptionSteps sets cfg and Cluster from the daemon's configuration, and returns any step that updates ha.File.
func (s *setup) descriptionSteps() ([]step, error) {
	applied, _ := ha.Read(s.path(ha.File)) // the step replaces a damaged file
	text, err := s.readPair()
	if err != nil {
		return nil, err
	}
	if s.Cluster, err = ha.Parse(text); err != nil {
		return nil, err
	}
	for _, p := range s.cfg.Pools {
		if zfs.PoolOf(p.Parent) != s.Pool {
			return nil, fmt.Errorf("pool %s would not move with the ZFS pool %s: remove it from %s", p.Name, s.Pool, config.DefaultFile)
		}
	}
	if reflect.DeepEqual(s.Cluster, applied) {
		return nil, nil
	}
	return []step{{"Write " + ha.File + " from the list of hosts.", func(context.Context) error { return s.write(ha.File, text, 0o644) }}}, nil
}

// readPair sets cfg, and returns the text of ha.File for this host's pair.
func (s *setup) readPair() (string, error) {
	s.cfg = config.Default()
	s.cfg.HostName = s.hostname
	switch err := s.cfg.Read(s.path(config.DefaultFile)); {
	case errors.Is(err, fs.ErrNotExist), err == nil && len(s.cfg.Hosts) == 0:
		return "", errNoPair
	case err != nil:
		return "", err
	}
	if err := s.cfg.Complete(); err != nil {
		return "", err
	}
	text, err := ha.Listed(s.cfg)
	if text == "" {
		return "", cmp.Or(err, errNoPair)
	}
	return text, err
}
