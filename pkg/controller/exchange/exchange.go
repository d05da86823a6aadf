package exchange

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/destroy"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/trash"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Config holds the dependencies of an Exchanger.
type Config struct {
	ZFS         pool.Datasets
	Pools       *pool.Set
	Publisher   *publish.Publisher
	Destroyer   *destroy.Destroyer
	Bin         *trash.Bin
	Provisioner *provision.Provisioner
}

// Exchanger runs one exchange at a time.
type Exchanger struct {
	cfg     Config
	running sync.Mutex
}

// New returns an Exchanger.
func New(cfg Config) *Exchanger { return &Exchanger{cfg: cfg} }

// Pair is one volume of an exchange.
type Pair struct {
	ID volume.ID
	// Outgoing is the UUID of the volume that has the ID now.
	Outgoing string
	// Incoming is a waiting copy, or a volume with the same ID in the trash. Only its ID, UUID and dataset's name count.
	Incoming *record.Volume
	// Selection becomes record.Substitute.Selection.
	Selection string
}

// Exchange changes no ID unless all pairs are ready. Once it has begun, it continues if ctx ends, and Finish completes it
// after an error or a crash. The warnings name the settings that a volume has not got.
func (x *Exchanger) Exchange(ctx context.Context, pairs []Pair) (warnings []string, _ error) {
	if !x.running.TryLock() {
		return nil, fault.New(fault.Aborted, "another replacement is being exchanged: repeat the command")
	}
	defer x.running.Unlock()
	ctx = pool.ForExchange(ctx)
	pools, err := x.poolsOf(ctx, pairs)
	if err != nil {
		return nil, err
	}
	e := record.Exchange{Batch: volume.NewUUID()}
	for _, p := range pools {
		e.Pools = append(e.Pools, p.Name)
	}
	for _, pair := range pairs {
		x.cfg.Pools.Find(pair.ID.Pool).Suspend(pair.ID, pair.Incoming.ID)
	}
	if err := x.prepareAll(ctx, pairs, e.Batch); err != nil {
		for _, p := range pools {
			p.Resume()
		}
		return nil, err
	}
	ctx = context.WithoutCancel(ctx)
	// A command that fails can still have taken effect, so only the stored records tell whether the exchange counts.
	commitErr := x.commit(ctx, pools, e)
	warnings, isCommitted, err := x.settle(ctx, e)
	switch {
	case err != nil:
		return warnings, fault.New(fault.Unavailable, "the exchange is unfinished, so its volumes are unavailable until the daemon has finished it: %v", errors.Join(commitErr, err))
	case !isCommitted:
		return nil, fmt.Errorf("nothing was replaced: %w", commitErr)
	}
	return warnings, nil
}

// poolsOf returns the pools of the pairs, which must be free of earlier exchanges.
func (x *Exchanger) poolsOf(ctx context.Context, pairs []Pair) (list []*pool.Pool, _ error) {
	for _, pair := range pairs {
		p, err := x.cfg.Pools.Usable(pair.ID.Pool)
		if err == nil {
			err = x.cfg.Pools.AwaitSnapshots(ctx, p.Name)
		}
		if err != nil {
			return nil, err
		}
		if p.IsExchanging() {
			return nil, fault.New(fault.Unavailable, "pool %q has an unfinished exchange: see the daemon's log, and repeat the command", p.Name)
		}
		if !slices.Contains(list, p) {
			list = append(list, p)
		}
	}
	if len(list) == 0 {
		return nil, fault.New(fault.Invalid, "no volume is selected")
	}
	return list, nil
}

func (x *Exchanger) commit(ctx context.Context, pools []*pool.Pool, e record.Exchange) error {
	setting, err := e.Setting()
	for _, p := range pools {
		if err == nil {
			err = x.onParent(ctx, p, func(ctx context.Context) error { return x.cfg.ZFS.Set(ctx, p.Parent, setting) })
		}
	}
	return err
}

func (x *Exchanger) onParent(ctx context.Context, p *pool.Pool, change func(context.Context) error) error {
	err := x.cfg.Pools.Operation(p.Name, op.Spec{What: "record exchange", Detached: true}).Do(ctx, change)
	return pool.WrapParentError(p, err, "record the exchange in pool %q", p.Name)
}

// Finish completes a pool's exchange after a crash or an error. Without an unfinished exchange, it runs no command.
func (x *Exchanger) Finish(ctx context.Context, p *pool.Pool) error {
	if !p.IsExchanging() {
		return nil
	}
	hasLock := x.running.TryLock()
	if !hasLock { // the exchange is still running
		return nil
	}
	defer x.running.Unlock()
	ctx = pool.ForExchange(ctx)
	e, err := x.read(ctx, p)
	if err != nil {
		return err
	}
	if e == nil {
		p.Resume()
		return nil
	}
	_, _, err = x.settle(ctx, *e)
	return err
}

func (x *Exchanger) read(ctx context.Context, p *pool.Pool) (*record.Exchange, error) {
	parent, err := op.Get(ctx, x.cfg.Pools.Read("read exchange", p.Name), func(ctx context.Context) (zfs.Dataset, error) {
		return x.cfg.ZFS.Get(ctx, p.Parent)
	})
	return record.ReadExchange(parent), pool.WrapParentError(p, err, "read pool %q", p.Name)
}

// settle carries out an exchange if it was committed, and then removes its records. The volumes stay suspended after an error.
func (x *Exchanger) settle(ctx context.Context, e record.Exchange) (warnings []string, isCommitted bool, err error) {
	var pools []*pool.Pool
	defer func() {
		for _, name := range e.Pools {
			if p := x.cfg.Pools.Find(name); p != nil {
				p.SetExchangeError(err)
			}
		}
	}()
	for _, name := range e.Pools {
		p, err := x.cfg.Pools.Usable(name)
		if err == nil {
			err = x.cfg.Pools.AwaitSnapshots(ctx, name)
		}
		if err != nil {
			return nil, false, fmt.Errorf("the exchange also needs pool %q: %w", name, err)
		}
		pools = append(pools, p)
	}
	last, err := x.read(ctx, pools[len(pools)-1])
	if err != nil {
		return nil, false, err
	}
	if isCommitted = last != nil && last.Batch == e.Batch; isCommitted {
		if warnings, err = x.swapAll(ctx, pools, e.Batch); err != nil {
			return warnings, true, err
		}
	}
	return warnings, isCommitted, x.release(ctx, pools, e.Batch)
}

// release resumes no pool until all have lost the record, because a remaining one would suspend its volumes again.
func (x *Exchanger) release(ctx context.Context, pools []*pool.Pool, batch string) error {
	var released []*pool.Pool
	for _, p := range slices.Backward(pools) {
		stored, err := x.read(ctx, p)
		if isOurs := stored != nil && stored.Batch == batch; isOurs {
			err = x.onParent(ctx, p, func(ctx context.Context) error { return x.cfg.ZFS.Inherit(ctx, p.Parent, volume.PropExchanging) })
		}
		if err != nil {
			return err
		}
		if hasLaterExchange := stored != nil && stored.Batch != batch; !hasLaterExchange {
			released = append(released, p)
		}
	}
	for _, p := range released {
		p.Resume()
	}
	return nil
}
