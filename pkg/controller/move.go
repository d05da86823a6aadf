package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

const (
	// restoreAttempts limits how many reconciles a volume that cannot be exported delays its
	// pool. After that many, the pool is announced to the nodes anyway, so that one broken volume
	// does not block the others forever. With the backoff of Run, this takes about 30 seconds.
	restoreAttempts = 6
)

// isArriving reports whether `zpool import` is still running for a pool. A reconcile must wait
// for that command, which would otherwise mount the volumes on top of the driver's mounts.
func (s *Service) isArriving(ctx context.Context, p *pool.Pool, st pool.ImportState) bool {
	if !st.Unserved || st.IsAbsent() || st.Drained || p.Err() == nil {
		return false
	}
	mounting, err := s.cfg.Host.IsMounting(ctx)
	// An error is ignored here, because mountParent reports it.
	return err == nil && mounting
}

// moveState returns a value that changes whenever a movable pool needs a reconcile.
func (s *Service) moveState(ctx context.Context, p *pool.Pool) string {
	st := p.Locate()
	return fmt.Sprint(st.Epoch, s.isArriving(ctx, p, st))
}

// isAway reports whether a reconcile must skip a pool that is absent, drained or still being
// imported. The second result is true if the pool has been absent for Config.StaleAfter, so
// that its exports can be removed.
func (s *Service) isAway(ctx context.Context, p *pool.Pool) (away, stale bool) {
	st := p.Locate()
	return st.IsAbsent() || st.Drained || s.isArriving(ctx, p, st), st.IsAbsent() && time.Since(st.Since) >= s.cfg.StaleAfter
}

// recordRestored records which protocols had their exports restored by a reconcile. The
// argument before is the pool's state when that reconcile began.
func (s *Service) recordRestored(ctx context.Context, p *pool.Pool, before pool.ImportState, records []*record.Volume, state *reconcileState) {
	if s.cfg.Movable == nil {
		return
	}
	p.ReadGUID(ctx)
	if len(before.Restored) == len(s.publisher.Protocols()) {
		return
	}
	log := s.cfg.Log.WithField("pool", p.Name)
	failed, served := map[string]int{}, map[string]int{}
	state.mu.Lock()
	for _, r := range records {
		switch {
		case len(r.Publications) == 0:
			// Ignore an unpublished volume even if unlocking it failed, because no node waits for it.
		case state.exportErrs[r.UUID] != nil:
			failed[r.Params.Protocol]++
		default:
			served[r.Params.Protocol]++
		}
	}
	state.mu.Unlock()
	// Do not announce the pool to the nodes while some exports fail, for up to restoreAttempts
	// reconciles. If every export fails, as when the KMS is down, wait without limit, because the
	// nodes would only get errors.
	ready := slices.DeleteFunc(s.publisher.Protocols(), func(protocol string) bool {
		return state.before[protocol].Down != nil || failed[protocol] > 0 && (before.Attempts+1 < restoreAttempts || served[protocol] == 0)
	})
	for _, protocol := range p.AddRestored(before, ready) {
		log.WithField("protocol", protocol).WithField("failedVolumes", failed[protocol]).Info("announcing the pool in the directory")
	}
}

// Standby reports whether all pools are on other hosts.
func (s *Service) Standby() bool {
	return !slices.ContainsFunc(s.pools.All(), func(p *pool.Pool) bool { return !p.ImportState().IsAbsent() })
}

// Reports returns the state of each pool and protocol for the directory. The caller adds the
// fields that describe the host. Reports runs no command and never blocks on a pool.
//
// Reports omits a pool whose state is unknown, as after a restart of the daemon. Nodes change
// nothing if a report is missing, whereas an unhealthy report would stop their I/O.
func (s *Service) Reports(ctx context.Context) []directory.Report {
	var list []directory.Report
	for _, p := range s.pools.All() {
		st := p.Locate()
		health, err := s.cfg.Host.PoolState(ctx, p.Parent)
		for _, protocol := range s.publisher.Protocols() {
			r := directory.Report{Key: directory.Key{Pool: p.Name, Protocol: protocol}, GUID: st.GUID, Import: st.ImportID}
			for _, a := range p.Endpoints(protocol) {
				r.Addresses = append(r.Addresses, a.String())
			}
			switch restored := slices.Contains(st.Restored, protocol); {
			case st.IsAbsent() || errors.Is(err, zfs.ErrNotExist):
				r.State = directory.Exported
			case st.Drained:
				r.State = directory.Draining
			case health == zfs.Suspended:
				r.State = directory.Suspended
			case health == "FAULTED" || health == "UNAVAIL":
				r.State = directory.Faulted
			case !restored && st.Unserved:
				r.State = directory.Restoring
			case restored && health == "DEGRADED":
				r.State = directory.Degraded
			case restored && health == "ONLINE":
				r.State = directory.Online
			default:
				continue
			}
			list = append(list, r)
		}
	}
	return list
}
