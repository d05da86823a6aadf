package rollback

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/localaccess"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
)

// Config holds the dependencies of a Reverter.
type Config struct {
	// Exporters is keyed by protocol. A protocol without an exporter is disabled.
	Exporters map[string]export.Exporter
	ZFS       pool.ZFS
	Host      pool.Host
	Local     *localaccess.Local
}

// Reverter plans, applies and finishes rollbacks.
type Reverter struct {
	cfg   Config
	pools *pool.Set
	keys  *keyring.Keyring

	logOnce op.LogOnce
}

// New returns a Reverter.
func New(cfg Config, pools *pool.Set, keys *keyring.Keyring) *Reverter {
	return &Reverter{cfg: cfg, pools: pools, keys: keys}
}

// Finish restores the size and reservation of the listed volumes whose rollback was interrupted.
// Failures are logged, and the next reconcile retries.
func (rv *Reverter) Finish(ctx context.Context, listed []*record.Volume) {
	for _, r := range listed {
		if r.Rollback == nil {
			continue
		}
		err := rv.pools.Background("finish rollback", r.ID.Pool, r.ID.String()).Do(ctx, func(ctx context.Context) error {
			_, current, err := rv.pools.Load(ctx, r.ID, pool.OnlyUsable)
			if err != nil || current.Rollback == nil {
				return fault.IgnoreNotFound(err)
			}
			done, err := rv.keys.Use(ctx, current)
			if err != nil {
				return err
			}
			defer done()
			return rv.pools.Regrow(ctx, current)
		})
		if rv.logOnce.IsNewError(r.UUID, err) {
			rv.pools.Log(r.ID).WithError(err).Warn("cannot finish interrupted rollback, will retry")
		}
	}
}
