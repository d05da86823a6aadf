package api

import (
	"context"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/move"
	"github.com/tarn-csi/tarn/pkg/directory"
)

// DrainPool and UndoDrain are the calls that `tarn pool drain` sends to the daemon. Each
// progress report is one line of text.
const (
	DrainPool admin.Method[move.DrainRequest, string, move.DrainResult] = "pool/drain"
	UndoDrain admin.Method[move.DrainRequest, string, move.DrainResult] = "pool/undo-drain"
)

// servedInterval is how often UndoDrain checks whether the pool is served again.
const servedInterval = 250 * time.Millisecond

// HandleDrains registers the calls of tarn pool drain. If the directory is off, the controller
// refuses both calls without using d. check can refuse a drain that is not forced.
func HandleDrains(commands *admin.Server, volumes *controller.Service, d move.Followers, check func(ctx context.Context, pool string) error) {
	DrainPool.Handle(commands, func(ctx context.Context, r move.DrainRequest, report func(string)) (move.DrainResult, error) {
		if !r.Force {
			if err := check(ctx, r.Pool); err != nil {
				return move.DrainResult{}, err
			}
		}
		return volumes.Mover().Drain(ctx, r, d, report)
	})
	UndoDrain.Handle(commands, func(ctx context.Context, r move.DrainRequest, report func(string)) (move.DrainResult, error) {
		found, err := volumes.Mover().UndoDrain(ctx, r.Pool)
		if err != nil {
			return found, err
		}
		report("restoring the exports")
		ctx, cancel := context.WithTimeout(ctx, r.Timeout)
		defer cancel()
		served := false
		op.Every(ctx, servedInterval, func() bool {
			healthy := slices.DeleteFunc(volumes.Mover().Reports(ctx), func(r directory.Report) bool {
				return !r.State.Healthy() || !slices.Contains(found.Pools, r.Pool)
			})
			served = len(healthy) == len(found.Pools)*len(volumes.Publisher().Protocols())
			return !served
		})
		if !served {
			return found, fault.New(fault.Unavailable, "the drain is undone, but pool %s is not served yet: see the daemon's log and `tarn directory`", found.Zpool)
		}
		return found, nil
	})
}
