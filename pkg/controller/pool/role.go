package pool

import (
	"context"
	"fmt"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

func standbyError(pool string) error {
	return fault.New(fault.Unavailable, "this host has only a standby copy of pool %q: use the active host, or see `tarn pool status`", pool)
}

// WithMarkLock calls write while nothing else writes the driver's mark on the parent dataset. That mark
// also tells a standby from an active copy.
func (p *Pool) WithMarkLock(ctx context.Context, write func(context.Context) error) error {
	if err := p.markLock.Acquire(ctx, 1); err != nil {
		return fmt.Errorf("cannot wait for another change of parent dataset %s: %w", p.Parent, err)
	}
	defer p.markLock.Release(1)
	return write(ctx)
}

// SetRole records the role that the parent dataset now has. A standby counts as absent.
func (p *Pool) SetRole(role record.Role) {
	p.Locate()
	p.changeImportState(func(st *ImportState) { p.applyRole(st, role) })
}

// checkRole records the role in a reading of the parent, and refuses a standby. The reading can be
// older than the last SetRole.
func (p *Pool) checkRole(parent zfs.Dataset) error {
	role, err := record.ReadRole(parent)
	if err != nil {
		return err
	}
	p.changeImportState(func(st *ImportState) {
		if role.Revision >= st.Role.Revision {
			p.applyRole(st, role)
		}
		if role.IsStandby || st.Role.IsStandby {
			err = standbyError(p.Name)
		}
	})
	return err
}

func (p *Pool) applyRole(st *ImportState, role record.Role) {
	hasChanged := role.IsStandby != st.Role.IsStandby
	st.Role = role
	if hasChanged && st.Epoch > 0 {
		st.Epoch, st.Since, st.Unserved, st.Restored, st.Attempts = st.Epoch+1, time.Now(), true, nil, 0
		p.set.ops.Refuse(groupOf(p.Name), st.AwayError(p.Name))
		p.forgetPool()
	}
}
