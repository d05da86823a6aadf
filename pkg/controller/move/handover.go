package move

import (
	"cmp"
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
)

// WhileDrained drains one pool, calls fn, and ends the drain. No command can undo the drain meanwhile.
// The other pools of the ZFS pool stay in service.
func (m *Mover) WhileDrained(ctx context.Context, r DrainRequest, nodes Followers, progress func(string), fn func(context.Context) error) error {
	_, err := m.withZpool(ctx, r.Pool, func(ctx context.Context, found DrainResult, _ []*pool.Pool) error {
		pools := []*pool.Pool{m.pools.Find(r.Pool)}
		found.Pools, r.isHandover = []string{r.Pool}, true
		records, err := m.pause(ctx, r, found, pools, nodes, progress)
		if err == nil {
			err = m.release(ctx, pools, records)
		}
		if err == nil {
			err = fn(ctx)
		}
		return errors.Join(err, m.pools.AdmitCalls(pools))
	})
	return err
}

// Withdraw removes the exports and mounts of a pool that has become a standby. It does not wait for
// the nodes, because their writes to this copy would be lost. For the same reason, it kills the users of local volumes.
func (m *Mover) Withdraw(ctx context.Context, p *pool.Pool) error {
	pools := []*pool.Pool{p}
	wait, cancel := context.WithTimeout(ctx, m.pools.ListTimeout(p.Name))
	defer cancel()
	late := p.StopCalls(wait)
	records, err := p.ListVolumes(ctx)
	if err == nil {
		err = m.release(ctx, pools, records)
	} else {
		err = errors.Join(err, m.publisher.Local().EvictAll(ctx, p, nil))
	}
	return errors.Join(cmp.Or(late, err), m.pools.AdmitCalls(pools))
}

// ErrInUse means that the exports of a pool are removed, but that this host still uses a mount or a device.
var ErrInUse = errors.New("a volume is in use on this host")

// InUse adds ErrInUse to an error, and keeps its text. It returns nil for nil.
func InUse(err error) error {
	if err == nil {
		return nil
	}
	return inUseError{err}
}

type inUseError struct{ error }

func (e inUseError) Unwrap() []error { return []error{e.error, ErrInUse} }
