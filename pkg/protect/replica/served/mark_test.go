package served_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakezfs"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// becomeStandby stores the role as a first round does.
func (h host) becomeStandby(ctx context.Context) error {
	role := record.Role{IsStandby: true, Revision: 1, Lineage: record.Lineage{ID: rig.StrayUUID}}
	list, err := role.Settings(rig.Driver)
	rig.Must(h.T, err)
	return h.served().WithMarkLock(ctx, func(ctx context.Context) error { return h.ZFS().SetAll(ctx, rig.Parent, list) })
}

// The round arrives after each call of ZFS in turn.
func TestFirstRoundDuringTheFirstOpenMakesAStandby(t *testing.T) {
	const patience = 50 * time.Millisecond
	for arrival := 1; ; arrival++ {
		h := host{rig.NewMovableHost(t)}
		rig.Must(t, h.ZFS().Inherit(t.Context(), rig.Parent, volume.PropDriver))
		var calls int
		var roundErr error
		h.Pool.Observe(func(fakezfs.Call) {
			if calls++; calls == arrival {
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				defer cancel()
				roundErr = h.becomeStandby(ctx)
			}
		})
		openErr := h.served().Pool.Open(t.Context())
		h.Pool.Observe(nil)
		if calls < arrival {
			rig.Must(t, openErr)
			return
		}
		if errors.Is(roundErr, context.DeadlineExceeded) {
			roundErr = h.becomeStandby(t.Context())
		}
		parent, err := h.ZFS().Get(t.Context(), rig.Parent)
		rig.Must(t, errors.Join(roundErr, err))
		if role, err := record.ReadRole(parent); err != nil || !role.IsStandby {
			t.Errorf("a round after call %d has left an active copy (%v); the open has returned %v", arrival, err, openErr)
		}
	}
}
