package offer

import (
	"context"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// zoneLifetime is how long a recorded zone is cached. A restored backup can replace the parent.
	zoneLifetime = 10 * time.Minute
	// zoneWait keeps a slow write from failing the router's call. The write continues afterwards.
	zoneWait = 3 * time.Second
)

type recordedZone struct {
	zone string
	at   time.Time
}

// RecordZone stores the zone of a pool, so that commands can print PersistentVolumes without a router. An
// empty zone removes the record. A failure is only logged, because the router repeats the call.
func (a *Advisor) RecordZone(ctx context.Context, name, zone string) {
	cached, _ := a.zones.Load(name)
	if last, ok := cached.(recordedZone); ok && last.zone == zone && time.Since(last.at) < zoneLifetime {
		return
	}
	a.zones.Delete(name)
	ctx, cancel := context.WithTimeout(ctx, zoneWait)
	defer cancel()
	err := a.pools.Operation(name, op.Spec{What: "record zone", Detached: true}).Do(ctx, func(ctx context.Context) error {
		return a.writeZone(ctx, name, zone)
	})
	if err == nil {
		a.zones.Store(name, recordedZone{zone, time.Now()})
	}
	if a.logOnce.IsNewError(name, err) {
		a.cfg.Log.WithError(err).WithField("pool", name).Warn("cannot record the pool's zone, will retry")
	}
}

func (a *Advisor) writeZone(ctx context.Context, name, zone string) error {
	p, err := a.pools.Usable(name)
	if err != nil {
		return err
	}
	switch parent, err := a.cfg.ZFS.Get(ctx, p.Parent); {
	case err != nil || record.ReadZone(parent) == zone:
		return err
	case zone == "":
		return a.cfg.ZFS.Inherit(ctx, p.Parent, volume.PropZone)
	}
	return a.cfg.ZFS.Set(ctx, p.Parent, record.ZoneSetting(zone))
}
