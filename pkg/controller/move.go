package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

const (
	// restoreAttempts limits how many reconciles a volume that cannot be exported delays its
	// pool. After that many, the pool is announced to the nodes anyway, so that one broken volume
	// does not block the others forever. With the backoff of Run, this takes about 30 seconds.
	restoreAttempts = 6
)

// MovableHost provides the operations for pools that can move between hosts.
type MovableHost interface {
	// ImportID returns a value that changes with each import of a dataset's pool, or "" if the
	// pool is not imported. It runs no command and never blocks on the pool.
	ImportID(dataset string) (string, error)
	// PoolProperty returns a property of a dataset's pool.
	PoolProperty(ctx context.Context, dataset, property string) (string, error)
	// ReleasePool drops the NFS server's references to the filesystems that are mounted at dirs.
	// Clients of other filesystems keep their state.
	ReleasePool(ctx context.Context, dirs []string) error
}

// importState is the state of a movable pool on this host during one period. A new period begins
// whenever the pool is imported or exported.
type importState struct {
	// importID is empty while the pool is absent.
	importID, guid string
	since          time.Time
	// epoch grows whenever the pool is imported, exported or drained, or a drain is undone. The
	// result of a reconcile is ignored if the epoch changed while the reconcile ran.
	epoch int
	// unserved is true if the pool was imported or exported while this process ran, so its
	// volumes started this period without exports. It is false after a restart of the daemon,
	// because the kernel probably still has the exports.
	unserved bool
	drained  bool
	// restored lists the protocols whose exports are in place.
	restored []string
	attempts int
}

// presence tracks whether a movable pool is on this host. Lock presence.mu before pool.mu.
type presence struct {
	mu sync.Mutex
	importState
}

func (p *pool) currentImportState() importState {
	p.presence.mu.Lock()
	defer p.presence.mu.Unlock()
	return p.presence.importState
}

func (p *pool) changeImportState(change func(*importState)) {
	p.presence.mu.Lock()
	defer p.presence.mu.Unlock()
	change(&p.presence.importState)
}

// addRestored counts a reconcile that began in the state before, and records the protocols whose
// exports it has restored. It returns the new ones. It does nothing if the pool has moved since.
func (p *pool) addRestored(before importState, protocols []string) (added []string) {
	p.changeImportState(func(st *importState) {
		if st.epoch == before.epoch {
			added = slices.DeleteFunc(slices.Clone(protocols), func(name string) bool { return slices.Contains(st.restored, name) })
			st.attempts, st.restored = st.attempts+1, slices.Concat(st.restored, added)
		}
	})
	return added
}

// isAbsent reports whether the pool is movable and not imported.
func (st importState) isAbsent() bool { return st.epoch > 0 && st.importID == "" }

// awayError returns an error if the pool is absent or drained.
func (st importState) awayError(pool string) error {
	switch {
	case st.isAbsent():
		return fault.New(fault.Unavailable, "pool %q is not imported on this host: use the host that has the pool", pool)
	case st.drained:
		return drainedError(pool)
	}
	return nil
}

// locate checks whether a movable pool was imported or exported, and returns its state. It
// runs no command. The state of a pool that cannot move is always the zero value.
func (s *Service) locate(p *pool) importState {
	if s.cfg.Movable == nil {
		return importState{}
	}
	p.presence.mu.Lock()
	defer p.presence.mu.Unlock()
	old, log := p.presence.importState, s.cfg.Log.WithField("pool", p.Name)
	id, err := s.cfg.Movable.ImportID(p.Parent)
	if err == nil && id == old.importID && old.epoch > 0 {
		return old
	}
	now := importState{importID: id, since: time.Now(), epoch: old.epoch + 1, unserved: old.epoch > 0}
	if err == nil {
		now.drained, err = s.hasDrainMark(p, id)
	}
	if s.logOnce.IsNewError("locate "+p.Name, err) {
		log.WithError(err).Warn("cannot tell whether the pool is on this host")
	}
	if err != nil {
		return old
	}
	p.presence.importState = now
	s.ops.Refuse(groupOf(p.Name), now.awayError(p.Name))
	if old.epoch > 0 {
		s.forgetPool(p)
	}
	if now.isAbsent() {
		log.Info("the pool is not imported on this host; standing by")
	}
	return now
}

// forgetPool drops everything that is cached about a pool, because another host can change
// the pool. Calls fail until the next reconcile has opened the pool.
func (s *Service) forgetPool(p *pool) {
	p.mu.Lock()
	p.err = fault.New(fault.Unavailable, "pool %q has not been opened yet", p.Name)
	p.seen, p.locked = nil, nil
	p.mu.Unlock()
	p.index.Reset()
	s.published.forget(p.Name)
}

// isArriving reports whether `zpool import` is still running for a pool. A reconcile must wait
// for that command, which would otherwise mount the volumes on top of the driver's mounts.
func (s *Service) isArriving(ctx context.Context, p *pool, st importState) bool {
	if !st.unserved || st.isAbsent() || st.drained || p.lastError() == nil {
		return false
	}
	mounting, err := s.cfg.Host.IsMounting(ctx)
	// An error is ignored here, because mountParent reports it.
	return err == nil && mounting
}

// moveState returns a value that changes whenever a movable pool needs a reconcile.
func (s *Service) moveState(ctx context.Context, p *pool) string {
	st := s.locate(p)
	return fmt.Sprint(st.epoch, s.isArriving(ctx, p, st))
}

// isAway reports whether a reconcile must skip a pool that is absent, drained or still being
// imported. The second result is true if the pool has been absent for Config.StaleAfter, so
// that its exports can be removed.
func (s *Service) isAway(ctx context.Context, p *pool) (away, stale bool) {
	st := s.locate(p)
	return st.isAbsent() || st.drained || s.isArriving(ctx, p, st), st.isAbsent() && time.Since(st.since) >= s.cfg.StaleAfter
}

// readGUID updates the GUID in a pool's reports. `zpool reguid` can change it at any time, and the
// nodes accept a new GUID only while the pool stays imported.
func (s *Service) readGUID(ctx context.Context, p *pool) {
	importID := p.currentImportState().importID
	err := s.background("read GUID", p.Name, "GUID of "+p.Name).Do(ctx, func(ctx context.Context) error {
		guid, err := s.cfg.Movable.PoolProperty(ctx, p.Parent, "guid")
		if err != nil {
			return err
		}
		s.locate(p) // the command may have read the pool of a later import
		p.changeImportState(func(st *importState) {
			if st.importID == importID {
				st.guid = guid
			}
		})
		return nil
	})
	if s.logOnce.IsNewError("GUID "+p.Name, err) {
		s.cfg.Log.WithError(err).WithField("pool", p.Name).Warn("cannot read the GUID of the pool")
	}
}

// recordRestored records which protocols had their exports restored by a reconcile. The
// argument before is the pool's state when that reconcile began.
func (s *Service) recordRestored(ctx context.Context, p *pool, before importState, records []*record.Volume, state *reconcileState) {
	if s.cfg.Movable == nil {
		return
	}
	s.readGUID(ctx, p)
	if len(before.restored) == len(s.Protocols()) {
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
	ready := slices.DeleteFunc(s.Protocols(), func(protocol string) bool {
		return state.before[protocol].down != nil || failed[protocol] > 0 && (before.attempts+1 < restoreAttempts || served[protocol] == 0)
	})
	for _, protocol := range p.addRestored(before, ready) {
		log.WithField("protocol", protocol).WithField("failedVolumes", failed[protocol]).Info("announcing the pool in the directory")
	}
}

// Standby reports whether all pools are on other hosts.
func (s *Service) Standby() bool {
	return !slices.ContainsFunc(s.all(), func(p *pool) bool { return !p.currentImportState().isAbsent() })
}

// Reports returns the state of each pool and protocol for the directory. The caller adds the
// fields that describe the host. Reports runs no command and never blocks on a pool.
//
// Reports omits a pool whose state is unknown, as after a restart of the daemon. Nodes change
// nothing if a report is missing, whereas an unhealthy report would stop their I/O.
func (s *Service) Reports(ctx context.Context) []directory.Report {
	var list []directory.Report
	for _, p := range s.all() {
		st := s.locate(p)
		health, err := s.cfg.Host.PoolState(ctx, p.Parent)
		for _, protocol := range s.Protocols() {
			r := directory.Report{Key: directory.Key{Pool: p.Name, Protocol: protocol}, GUID: st.guid, Import: st.importID}
			for _, a := range p.endpoints(protocol) {
				r.Addresses = append(r.Addresses, a.String())
			}
			switch restored := slices.Contains(st.restored, protocol); {
			case st.isAbsent() || errors.Is(err, zfs.ErrNotExist):
				r.State = directory.Exported
			case st.drained:
				r.State = directory.Draining
			case health == zfs.Suspended:
				r.State = directory.Suspended
			case health == "FAULTED" || health == "UNAVAIL":
				r.State = directory.Faulted
			case !restored && st.unserved:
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

// endpoints returns the addresses and ports at which this host serves a protocol.
func (p *pool) endpoints(protocol string) []netip.AddrPort {
	port := cmp.Or(p.ports[protocol], volume.ProtocolNamed(protocol).Port)
	var list []netip.AddrPort
	for _, a := range p.Addresses {
		list = append(list, netip.AddrPortFrom(a, port))
	}
	return list
}
