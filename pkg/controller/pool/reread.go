package pool

import (
	"context"
	"maps"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// rereading is the state of a volume after one change.
type rereading struct {
	// isOld is true once a listing has ended since the change. That listing may have begun before it.
	isDone, isOld bool
	// volume is nil if it is gone.
	volume *record.Volume
}

func (p *Pool) markForRereading(id volume.ID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.reread == nil {
		p.reread = map[volume.ID]*rereading{}
	}
	p.reread[id] = &rereading{}
}

// ageRereadings follows a listing. The caller holds p.mu.
func (p *Pool) ageRereadings() {
	maps.DeleteFunc(p.reread, func(_ volume.ID, state *rereading) bool { return state.isOld })
	for _, state := range p.reread {
		state.isDone, state.isOld = false, true
	}
}

// ProtectedNow is like Protected, but includes the changes of this process since the last listing. It reads a volume
// once after each change.
func (p *Pool) ProtectedNow(ctx context.Context) ([]*record.Volume, error) {
	p.mu.Lock()
	list, changed := slices.Clone(p.protected), maps.Clone(p.reread)
	p.mu.Unlock()
	list = slices.DeleteFunc(list, func(r *record.Volume) bool { return changed[r.ID] != nil })
	for id, state := range changed {
		r, err := p.readOnce(ctx, id, state)
		if err != nil {
			return p.Protected(), err
		}
		if r != nil && r.Policy.Protects() {
			list = append(list, r)
		}
	}
	return list, nil
}

func (p *Pool) readOnce(ctx context.Context, id volume.ID, state *rereading) (*record.Volume, error) {
	p.mu.Lock()
	known := *state
	p.mu.Unlock()
	if known.isDone {
		return known.volume, nil
	}
	r, err := op.Get(ctx, p.set.ReadVolume("read volume", id), func(ctx context.Context) (*record.Volume, error) {
		d, err := p.cfg.ZFS.Lookup(ctx, p.Dataset(id.Component))
		r, _ := record.Read(id, d)
		return r, fault.IgnoreNotFound(WrapError(err, "read volume %s", id))
	})
	if err == nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		state.isDone, state.volume = true, r
	}
	return r, err
}
