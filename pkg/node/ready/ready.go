// Package ready decides whether a node is ready, which it is if it can serve a volume in any way.
// It does not decide whether one volume can be staged: that call fails with its own cause.
package ready

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
)

// Config holds the dependencies of a Checker.
type Config struct {
	// Attachers are keyed by protocol. A node with localOnly has none.
	Attachers map[string]attach.Attacher
	Records   stagerecord.Store
	// IsStorageHost reports whether this machine has pools, whose volumes need no protocol.
	IsStorageHost func() (bool, error)
	Log           logrus.FieldLogger
}

// Checker checks one node. It is safe for concurrent use.
type Checker struct {
	cfg    Config
	logged op.LogOnce
}

// New returns a Checker.
func New(cfg Config) *Checker { return &Checker{cfg: cfg} }

// Check returns all reasons why the node is not ready. It logs each protocol that has become unusable or usable again.
func (c *Checker) Check(ctx context.Context) error {
	missing := map[string]error{}
	for protocol, attacher := range c.cfg.Attachers {
		err := attacher.Ready(ctx)
		if err != nil && ctx.Err() != nil {
			return fmt.Errorf("cannot check the protocol %s: %w", protocol, err)
		}
		c.logChange(protocol, err)
		if err != nil {
			missing[protocol] = err
		}
	}
	return errors.Join(c.checkStaged(missing), c.checkAnyWay(missing), c.cfg.Records.Check())
}

func (c *Checker) logChange(protocol string, err error) {
	const usable = ""
	state := usable
	if err != nil {
		state = err.Error()
	}
	if hasChanged := c.logged.Changed(protocol, state); !hasChanged {
		return
	}
	if log := c.cfg.Log.WithField("protocol", protocol); err != nil {
		log.WithError(err).Warn("protocol is unusable on this node")
	} else {
		log.Info("protocol is usable on this node")
	}
}

// checkStaged fails for each missing protocol that a staged volume uses, so that a rolling update stops at this node.
func (c *Checker) checkStaged(missing map[string]error) error {
	if len(missing) == 0 {
		return nil
	}
	stages, err := c.cfg.Records.ListStages("")
	if err != nil {
		return err
	}
	var errs []error
	for _, protocol := range slices.Sorted(maps.Keys(missing)) {
		usesProtocol := func(s *stagerecord.Stage) bool { return s.Protocol == protocol && !s.Target.IsLocal() }
		if i := slices.IndexFunc(stages, usesProtocol); i >= 0 {
			errs = append(errs, fault.New(fault.Unavailable, "volume %s is staged on this node, but %w", stages[i].VolumeID, missing[protocol]))
		}
	}
	return errors.Join(errs...)
}

// checkAnyWay fails if all protocols are missing, and local access is impossible too.
func (c *Checker) checkAnyWay(missing map[string]error) error {
	isLocalOnly, hasProtocol := len(c.cfg.Attachers) == 0, len(missing) < len(c.cfg.Attachers)
	if isLocalOnly || hasProtocol {
		return nil
	}
	isStorageHost, err := c.cfg.IsStorageHost()
	if isStorageHost {
		return nil
	}
	var causes []error
	for _, protocol := range slices.Sorted(maps.Keys(missing)) {
		causes = append(causes, missing[protocol])
	}
	return fault.New(fault.Unavailable, "this node has no usable protocol: %w", errors.Join(append(causes, err)...))
}
