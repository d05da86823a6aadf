package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sync/semaphore"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/move"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/protect/replica/receive"
	"github.com/tarn-csi/tarn/pkg/protect/replica/send"
	"github.com/tarn-csi/tarn/pkg/protect/replica/shed"
)

const (
	// stepTimeout limits a step whose duration does not depend on the amount of data.
	stepTimeout = time.Hour
	// exclusive is the weight that excludes all other owners of Pool.changing.
	exclusive = 1 << 20
)

// Pool is this host's copy of one pool.
type Pool struct {
	PoolConfig
	cfg     Config
	log     logrus.FieldLogger
	logOnce op.LogOnce
	sender  send.Sender

	// sending is held during a migration or an outgoing round. Take it before changing.
	sending *semaphore.Weighted
	// changing protects the role and the datasets of a standby. Incoming streams share it.
	changing *semaphore.Weighted
	// isParked is true if this process has parked the standby. It is protected by changing.
	isParked bool
	// later is the lineage of the last copy that has superseded this one. It is protected by changing.
	later   record.Lineage
	callers callers
	// slowCalls has the context.CancelCauseFunc of each call of changeSlowly.
	slowCalls sync.Map
	memory    receive.Memory

	// isUrgent has an element if the next round must not wait for its time.
	isUrgent chan struct{}
	// hasRounds is true for an active copy that may have snapshots of rounds.
	hasRounds atomic.Bool
	// isStandbyDown is true if the last round could not begin.
	isStandbyDown atomic.Bool
	// migrations counts the calls of Migrate that hold sending, or wait for it.
	migrations atomic.Int32
	// endRound ends the last standing round.
	endRound atomic.Pointer[context.CancelCauseFunc]
	// pace belongs to CheckSpace.
	pace shed.Pace

	mu       sync.Mutex
	incoming *incomingRound
	status   report.Replica
	concerns [concernKinds][]string
}

// local is one reading of the parent dataset.
type local struct {
	// parent has no name if the dataset or its ZFS pool is missing.
	parent   zfs.Dataset
	role     record.Role
	importID string
}

func (l local) exists() bool { return l.parent.Name != "" }

func (l local) isActive() bool { return l.exists() && !l.role.IsStandby }

func (l local) mountpoint() string {
	dir, _ := l.parent.Value("mountpoint")
	return dir
}

func (p *Pool) read(ctx context.Context) (l local, err error) {
	if l.importID, err = p.Served.ImportID(ctx); err != nil || l.importID == "" {
		return l, err
	}
	if l.parent, err = p.cfg.ZFS.Get(ctx, p.Parent); errors.Is(err, zfs.ErrNotExist) {
		return l, nil
	} else if err != nil {
		return l, err
	}
	if mark := record.ReadDriverMark(l.parent); mark.Own && strings.TrimPrefix(mark.Driver, record.StandbyPrefix) != p.cfg.Driver {
		return l, fault.New(fault.Precondition, "%s belongs to driver %q: use another parent", p.Parent, mark.Driver)
	}
	l.role, err = record.ReadRole(l.parent)
	return l, err
}

// change calls fn with the current state, while nothing else changes the role or receives a stream.
func (p *Pool) change(ctx context.Context, fn func(context.Context, *local) error) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return p.locked(ctx, fn)
}

// changeSlowly is like change, but has no time limit. A promotion interrupts it.
func (p *Pool) changeSlowly(ctx context.Context, fn func(context.Context, *local) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	p.slowCalls.Store(ctx, cancel)
	defer p.slowCalls.Delete(ctx)
	err := p.locked(ctx, fn)
	return cmp.Or(context.Cause(ctx), err)
}

func (p *Pool) locked(ctx context.Context, fn func(context.Context, *local) error) error {
	if err := p.changing.Acquire(ctx, exclusive); err != nil {
		return fmt.Errorf("cannot wait for another operation on pool %s: %w", p.Name, err)
	}
	defer p.changing.Release(exclusive)
	l, err := p.read(ctx)
	if err != nil {
		return err
	}
	return fn(ctx, &l)
}

// store writes a role to the parent dataset, which it creates if necessary. The caller must be within change.
func (p *Pool) store(ctx context.Context, l *local, role record.Role) error {
	if !reflect.DeepEqual(role, l.role) {
		role.Revision = l.role.Revision + 1
		list, err := role.Settings(p.cfg.Driver)
		if err == nil && l.exists() {
			err = p.Served.WithMarkLock(ctx, func(ctx context.Context) error { return p.cfg.ZFS.SetAll(ctx, p.Parent, list) })
		} else if err == nil {
			if err = p.cfg.ZFS.Create(ctx, zfs.Spec{Name: p.Parent, Properties: append(list, receive.Unmounted)}); err == nil {
				l.parent, err = p.cfg.ZFS.Get(ctx, p.Parent)
			}
		}
		if err != nil {
			return fmt.Errorf("cannot store the role of pool %s: %w", p.Name, err)
		}
	}
	l.role = role
	p.show(*l)
	return nil
}

func (p *Pool) copyOf(l local) receive.Copy {
	return receive.Copy{
		ZFS: p.cfg.ZFS, Keys: p.cfg.Keys, Parent: p.Parent, Term: l.role.Term, HasDiverged: l.role.HasDiverged, Devices: p.cfg.Devices,
		WithRoom: p.Served.WithRoom, Memory: &p.memory, Log: p.log,
	}
}

// park removes the exports and mount points of a standby, unless that has been done.
func (p *Pool) park(ctx context.Context, l *local) error {
	if !l.role.IsStandby || p.isParked {
		return nil
	}
	if err := p.Served.Withdraw(ctx); errors.Is(err, move.ErrInUse) {
		p.log.WithError(err).Warn("a volume of the standby is in use")
	} else if err != nil {
		return err
	}
	if err := p.copyOf(*l).DropBackups(ctx); err != nil {
		p.log.WithError(err).Warn("cannot remove the leftovers of backups")
	}
	err := move.InUse(p.copyOf(*l).Park(ctx))
	p.isParked = err == nil
	return err
}

// activate makes a standby the active copy.
func (p *Pool) activate(ctx context.Context, l *local, lineage record.Lineage) error {
	guid, err := p.cfg.ZFS.PoolProperty(ctx, p.Parent, "guid")
	if err != nil {
		return err
	}
	p.isParked = false
	if err := p.copyOf(*l).Unpark(ctx, l.role.Mountpoint); err != nil {
		return fmt.Errorf("cannot mount the copy at %s: %w", l.role.Mountpoint, err)
	}
	if err := p.store(ctx, l, record.Role{Lineage: lineage.With(guid), FinalRound: l.role.FinalRound, Host: l.role.Host}); err != nil {
		return err
	}
	p.log.WithField("generation", lineage.Generation).Info("activated the copy of the pool")
	return nil
}

func (p *Pool) tree(ctx context.Context) (manifest.Tree, error) {
	list, err := p.cfg.ZFS.Tree(ctx, p.Parent)
	return manifest.NewTree(p.Parent, list), err
}

// records returns the volumes of a tree, without the tombstones.
func (p *Pool) records(tree manifest.Tree) (list []*record.Volume) {
	for _, e := range tree {
		if r, isVolume := p.ReadChild(e.Dataset); isVolume {
			list = append(list, r)
		}
	}
	return list
}

func (p *Pool) notActiveError() error {
	return fault.New(fault.Precondition, "this host does not have the active copy of pool %s: see `tarn pool status`", p.Name)
}

func (p *Pool) notStandbyError() error {
	return fault.New(fault.Precondition, "this host has no standby copy of pool %s: see `tarn pool status`", p.Name)
}
