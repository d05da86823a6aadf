package pool

import (
	"context"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// This file keeps calls away from the volumes of an exchange. An ID can then have the old data, the new data or no dataset.

type exchangeKey struct{}

// ForExchange returns a context whose operations may use the suspended volumes.
func ForExchange(ctx context.Context) context.Context {
	return context.WithValue(ctx, exchangeKey{}, true)
}

// Suspend makes all calls for the volumes fail with fault.Unavailable, until Resume.
func (p *Pool) Suspend(ids ...volume.ID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.suspended == nil {
		p.suspended = map[volume.ID]bool{}
	}
	for _, id := range ids {
		p.suspended[id] = true
	}
}

// Resume ends the suspension of all the pool's volumes.
func (p *Pool) Resume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.suspended, p.exchangeErr = nil, nil
}

// SetExchangeError stores the reason why the suspension lasts, for the errors of the calls.
func (p *Pool) SetExchangeError(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.exchangeErr = err
}

// IsExchanging reports whether the pool has an unfinished exchange.
func (p *Pool) IsExchanging() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.suspended != nil
}

// checkNotSuspended returns fault.Unavailable if one of the volumes takes part in an exchange.
func (s *Set) checkNotSuspended(ctx context.Context, ids ...volume.ID) error {
	for _, id := range ids {
		if p := s.pools[id.Pool]; p != nil && ctx.Value(exchangeKey{}) == nil {
			if err := p.suspensionOf(id); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *Pool) suspensionOf(id volume.ID) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !p.suspended[id]:
		return nil
	case p.exchangeErr != nil:
		return fault.New(fault.Unavailable, "volume %s is being replaced, which the daemon retries: %v", id, p.exchangeErr)
	}
	return fault.New(fault.Unavailable, "volume %s is being replaced: retry", id)
}

// suspendUnfinished runs before a pool opens, so that no call can precede it after a crash or a move.
func (p *Pool) suspendUnfinished(ctx context.Context, parent zfs.Dataset) error {
	e := record.ReadExchange(parent)
	if e == nil {
		return nil
	}
	list, err := p.Substitutes(ctx, e.Batch)
	if err != nil {
		return err
	}
	var ids []volume.ID
	for _, r := range list {
		ids = append(ids, r.ID, volume.ID{Pool: p.Name, Component: r.Substitute().ID})
	}
	p.Suspend(ids...)
	return nil
}

// Substitutes reads the volumes and tombstones that get an ID in an exchange. It must be called from within an operation.
func (p *Pool) Substitutes(ctx context.Context, batch string) (list []*record.Volume, _ error) {
	children, err := p.cfg.ZFS.Children(ctx, p.Parent)
	if err != nil {
		return nil, WrapParentError(p, err, "list pool %q", p.Name)
	}
	tombstones, err := p.ListHidden(ctx, record.TombstoneDir)
	for _, d := range slices.Concat(children, tombstones) {
		id, isValid := p.VolumeOf(d.Name)
		if r, isVolume := record.Read(id, d); isValid && isVolume && r.Substitute().Batch == batch {
			list = append(list, r)
		}
	}
	return list, err
}
