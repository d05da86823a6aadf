package pool

import (
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

func standbyError(pool string) error {
	return fault.New(fault.Unavailable, "this host has only a standby copy of pool %q: use the active host, or see `tarn pool status`", pool)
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
