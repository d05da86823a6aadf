package node

import (
	"maps"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/node/record"
)

// SweepStats holds the results of the last periodic sweep and the totals since startup.
type SweepStats struct {
	// Ended is when the last sweep finished. It is zero before the first sweep.
	Ended time.Time
	// Sweeps counts all sweeps, and Failed counts those that returned an error. Removed counts
	// the orphans that were fully or partly removed.
	Sweeps, Failed, Removed uint64
	// Staged counts the stage records by protocol.
	Staged map[string]int
	// Direct has an entry for each pool with staged volumes. The entry counts the volumes that
	// do not follow the pool to another host. Direct is nil without a Directory.
	Direct map[string]int
	// Sessions counts this driver instance's iSCSI sessions, and Lost counts those that are
	// down.
	Sessions, Lost int
	// Orphans is the number of targets without a stage record at the start of the last sweep.
	Orphans int
}

// SweepStats returns the current statistics. It does not wait for a running sweep.
func (s *Service) SweepStats() SweepStats { return s.counters.get() }

// Stuck returns an error if Run has stopped making progress.
func (s *Service) Stuck() error { return s.heartbeat.Stuck() }

// countStaged caches the number of stage records per protocol, so that SweepStats does not
// need to read files.
func (s *Service) countStaged() {
	records, err := s.records.ListStages("")
	if err != nil {
		s.Log.WithError(err).Debug("cannot count stage records") // StorageHealth and other calls report this error
		return
	}
	staged := map[string]int{}
	for _, protocol := range s.protocols() {
		staged[protocol] = 0
	}
	for _, r := range records {
		staged[r.Protocol]++
	}
	s.counters.setStaged(staged, s.countDirect(records))
}

// countDirect returns the value of SweepStats.Direct.
func (s *Service) countDirect(records []*record.Stage) map[string]int {
	if s.Directory == nil {
		return nil
	}
	direct := map[string]int{}
	for _, r := range records {
		count := direct[r.Pool()]
		if r.Target.Pool == "" {
			count++
		}
		direct[r.Pool()] = count
	}
	return direct
}

// sweepCounters guards a SweepStats with a mutex.
type sweepCounters struct {
	mu sync.Mutex
	SweepStats
}

func (t *sweepCounters) get() SweepStats {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.SweepStats
	now.Staged, now.Direct = maps.Clone(t.Staged), maps.Clone(t.Direct)
	return now
}

func (t *sweepCounters) addSweep(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.Ended = time.Now()
	t.Sweeps++
	if err != nil {
		t.Failed++
	}
}

func (t *sweepCounters) setSessions(all []orphan) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.Sessions, t.Lost = 0, 0
	for _, o := range all {
		t.Sessions += o.Sessions
		t.Lost += o.Lost
	}
}

func (t *sweepCounters) setOrphans(n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.Orphans = n
}

func (t *sweepCounters) setStaged(byProtocol, direct map[string]int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.Staged, t.Direct = byProtocol, direct
}

func (t *sweepCounters) addRemoved() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.Removed++
}
