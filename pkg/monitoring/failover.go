package monitoring

import "github.com/tarn-csi/tarn/pkg/status"

var (
	haActive         = desc("tarn_ha_active", "1 if this host has the highly available pool.", "zpool")
	haCurrentCopies  = desc("tarn_ha_current_copies", "Copies of the pool that this host knows to have all acknowledged writes.", "zpool")
	haVolatileCaches = desc("tarn_ha_volatile_caches", "Replicated disks of this host whose write cache is not known to be off or protected.", "zpool")
	haVerified       = desc("tarn_ha_verified_timestamp_seconds", "End of the last verification of the pool's copies, or 0.", "zpool")
	haDamaged        = desc("tarn_ha_damaged", "1 if the last verification found damage that it could not repair.", "zpool")
)

func (s sink) failover(state status.Failover) {
	if state.Err != nil {
		return // the status page shows the error
	}
	s.gauge(haActive, boolValue(state.Active == state.Host), state.Pool)
	if len(state.Copies) > 0 {
		s.gauge(haCurrentCopies, float64(state.CurrentCopies()), state.Pool)
		s.gauge(haVolatileCaches, float64(state.Upkeep.VolatileCaches), state.Pool)
	}
	if state.Active == state.Host && len(state.Copies) > 0 {
		s.gauge(haVerified, float64(max(0, state.Upkeep.Verified.Unix())), state.Pool)
		s.gauge(haDamaged, boolValue(state.Upkeep.Damage != ""), state.Pool)
	}
}
