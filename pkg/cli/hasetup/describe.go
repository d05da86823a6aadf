package hasetup

import (
	"context"
	"fmt"
	"reflect"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
)

// descriptionSteps sets Cluster. If the list of hosts describes the pair, it returns any step that updates ha.File.
func (s *setup) descriptionSteps() ([]step, error) {
	text, err := s.listedPair()
	if err != nil {
		return nil, err
	}
	applied, err := ha.Read(s.path(ha.File))
	if text == "" {
		if s.Cluster = applied; err == nil && applied == nil {
			err = fmt.Errorf("%s does not exist, and this host has no failover in hosts: follow \"Set up\" in docs/high-availability.md", ha.File)
		}
		return nil, err
	}
	s.isListed = true
	if s.Cluster, err = ha.Parse(text); err != nil || reflect.DeepEqual(s.Cluster, applied) {
		return nil, err
	}
	return []step{{"Write " + ha.File + " from the list of hosts.", func(context.Context) error { return s.write(ha.File, text, 0o644) }}}, nil
}

func (s *setup) listedPair() (string, error) {
	if !s.exists(config.DefaultFile) {
		return "", nil
	}
	c := s.defaults()
	if err := c.Read(s.path(config.DefaultFile)); err != nil || len(c.Hosts) == 0 {
		return "", err
	}
	if err := c.Complete(); err != nil {
		return "", err
	}
	return ha.Listed(c)
}

func (s *setup) defaults() config.Config {
	c := config.Default()
	c.HostName = s.hostname
	return c
}

// source names the place where the user describes the pair.
func (s *setup) source() string {
	if s.isListed {
		return "the list of hosts"
	}
	return ha.File
}
