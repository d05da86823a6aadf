package controller

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// keyInterval is how often the service checks whether a missing encryption key has been
// loaded. Polling is necessary, because the only way to find out is to run a zfs command.
const keyInterval = 2 * time.Second

// recordMissingKeys records the datasets that a reconcile could not mount because their key
// is not loaded.
func (r *reconcileState) recordMissingKeys(p *pool.Pool, records []*record.Volume) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var locked []string
	for _, rec := range records {
		if errors.Is(r.exportErrs[rec.UUID], zfs.ErrNoKey) {
			locked = append(locked, rec.Dataset.Name)
		}
	}
	p.SetLocked(locked)
}

// hasNewKey reports whether an encryption key that was missing in the last reconcile is now
// loaded. It runs one zfs command per affected pool.
func (s *Service) hasNewKey(ctx context.Context) bool {
	for _, p := range s.pools.All() {
		loaded, err := s.hasNewPoolKey(ctx, p)
		if s.logOnce.IsNewError("keys of "+p.Name, err) && ctx.Err() == nil {
			s.cfg.Log.WithError(err).WithField("pool", p.Name).Warn("cannot read the status of encryption keys")
		}
		if loaded {
			return true
		}
	}
	return false
}

func (s *Service) hasNewPoolKey(ctx context.Context, p *pool.Pool) (bool, error) {
	parentLocked, locked := p.LockedDatasets()
	if !parentLocked && len(locked) == 0 {
		return false, nil
	}
	return op.Get(ctx, s.pools.Background("read key status", p.Name, "keys of "+p.Name), func(ctx context.Context) (bool, error) {
		if parentLocked {
			d, err := s.cfg.ZFS.Get(ctx, p.Parent)
			return !d.KeyMissing(), err
		}
		missing, err := s.cfg.Host.KeysMissing(ctx, p.Parent)
		return slices.ContainsFunc(locked, func(name string) bool { return !missing[name] }), err
	})
}
