package pool

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
)

// ImportState is the state of a movable pool on this host during one period. A new period begins
// whenever the pool is imported or exported.
type ImportState struct {
	// ImportID is empty while the pool is absent.
	ImportID, GUID string
	Since          time.Time
	// Epoch grows whenever the pool is imported, exported or drained, or a drain is undone. The
	// result of a reconcile is ignored if the epoch changed while the reconcile ran.
	Epoch int
	// Unserved is true if the pool was imported or exported while this process ran, so its
	// volumes started this period without exports. It is false after a restart of the daemon,
	// because the kernel probably still has the exports.
	Unserved bool
	Drained  bool
	// Restored lists the protocols whose exports are in place.
	Restored []string
	Attempts int
	// Role is the zero value until the parent has been read.
	Role record.Role
	// Refusal is the reason why an imported pool counts as absent, or nil.
	Refusal error
	// Replaces lists the earlier imports of other hosts. It is empty without a Failover.
	Replaces []string
}

// presence tracks whether a movable pool is on this host. Lock presence.mu before Pool.mu.
type presence struct {
	mu sync.Mutex
	ImportState
}

// ImportState returns the last known state of the pool on this host. Locate updates that state.
func (p *Pool) ImportState() ImportState {
	p.presence.mu.Lock()
	defer p.presence.mu.Unlock()
	return p.presence.ImportState
}

func (p *Pool) changeImportState(change func(*ImportState)) {
	p.presence.mu.Lock()
	defer p.presence.mu.Unlock()
	change(&p.presence.ImportState)
}

// AddRestored counts a reconcile that began in the state before, and records the protocols whose
// exports it has restored. It returns the new ones. It does nothing if the pool has moved since.
func (p *Pool) AddRestored(before ImportState, protocols []string) (added []string) {
	p.changeImportState(func(st *ImportState) {
		if st.Epoch == before.Epoch {
			added = slices.DeleteFunc(slices.Clone(protocols), func(name string) bool { return slices.Contains(st.Restored, name) })
			st.Attempts, st.Restored = st.Attempts+1, slices.Concat(st.Restored, added)
		}
	})
	return added
}

// IsAbsent reports whether the pool is movable, and is either not imported or a standby.
func (st ImportState) IsAbsent() bool {
	return st.Epoch > 0 && (st.ImportID == "" || st.Role.IsStandby)
}

// AwayError returns an error if the pool is absent or drained.
func (st ImportState) AwayError(pool string) error {
	switch {
	case st.Refusal != nil:
		return st.Refusal
	case st.Role.IsStandby:
		return standbyError(pool)
	case st.IsAbsent():
		return fault.New(fault.Unavailable, "pool %q is not imported on this host: use the host that has the pool", pool)
	case st.Drained:
		return drainedError(pool)
	}
	return nil
}

// Locate checks whether a movable pool was imported or exported, and returns its state. It
// runs no command. The state of a pool that cannot move is always the zero value.
func (p *Pool) Locate() ImportState {
	if p.cfg.Movable == nil {
		return ImportState{}
	}
	p.presence.mu.Lock()
	defer p.presence.mu.Unlock()
	old, log := p.presence.ImportState, p.cfg.Log.WithField("pool", p.Name)
	id, err := p.cfg.Movable.ImportID(p.Parent)
	var refusal error
	if id != "" && id != old.ImportID {
		if refusal = p.Failover.refusal(); refusal != nil {
			id = ""
		}
	}
	if err == nil && id == old.ImportID && (refusal == nil) == (old.Refusal == nil) && old.Epoch > 0 {
		return old
	}
	now := ImportState{ImportID: id, Refusal: refusal, Since: time.Now(), Epoch: old.Epoch + 1, Unserved: old.Epoch > 0}
	if err == nil {
		now.Drained, err = p.hasDrainMark(id)
	}
	if p.set.logOnce.IsNewError("locate "+p.Name, err) {
		log.WithError(err).Warn("cannot tell whether the pool is on this host")
	}
	if err != nil {
		return old
	}
	p.presence.ImportState = now
	p.set.ops.Refuse(groupOf(p.Name), now.AwayError(p.Name))
	if old.Epoch > 0 {
		p.forgetPool()
	}
	if refusal != nil {
		log.WithError(refusal).Error("cannot serve the pool")
	} else if now.IsAbsent() {
		log.Info("the pool is not imported on this host; standing by")
	}
	return now
}

// forgetPool drops everything that is cached about a pool, because another host can change
// the pool. Calls fail until the next reconcile has opened the pool.
func (p *Pool) forgetPool() {
	p.mu.Lock()
	p.err = fault.New(fault.Unavailable, "pool %q has not been opened yet", p.Name)
	p.seen, p.protected, p.pinned, p.locked = nil, nil, nil, nil
	p.mu.Unlock()
	p.Index.Reset()
	p.set.published.Forget(p.Name)
}

// ReadGUID updates the GUID in a pool's reports. `zpool reguid` can change it at any time, and the
// nodes accept a new GUID only while the pool stays imported.
func (p *Pool) ReadGUID(ctx context.Context) {
	importID := p.ImportState().ImportID
	err := p.set.Background("read GUID", p.Name, "GUID of "+p.Name).Do(ctx, func(ctx context.Context) error {
		guid, err := p.cfg.Movable.PoolProperty(ctx, p.Parent, "guid")
		if err != nil {
			return err
		}
		p.Locate() // the command may have read the pool of a later import
		p.changeImportState(func(st *ImportState) {
			if st.ImportID == importID {
				st.GUID = guid
			}
		})
		return nil
	})
	if p.set.logOnce.IsNewError("GUID "+p.Name, err) {
		p.cfg.Log.WithError(err).WithField("pool", p.Name).Warn("cannot read the GUID of the pool")
	}
}
