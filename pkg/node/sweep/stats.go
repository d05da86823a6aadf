package sweep

import (
	"maps"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
)

// Stats holds the results of the last periodic sweep and the totals since startup.
type Stats struct {
	// Ended is when the last sweep finished. It is zero before the first sweep.
	Ended time.Time
	// Sweeps counts all sweeps, and Failed counts those that returned an error. Removed counts
	// the orphans that were fully or partly removed.
	Sweeps, Failed, Removed uint64
	// Staged counts the stage records by protocol.
	Staged map[string]int
	// Direct has an entry for each pool with staged volumes. The entry counts the volumes that
	// do not follow the pool to another host. Direct has only the pools of Config.Follows.
	Direct map[string]int
	// Sessions counts this driver instance's sessions, and Lost counts those that are
	// down.
	Sessions, Lost int
	// Orphans is the number of targets without a stage record at the start of the last sweep.
	Orphans int
}

// Stats returns the current statistics. It does not wait for a running sweep.
func (s *Sweeper) Stats() Stats { return s.counters.get() }

// Stuck returns an error if Run has stopped making progress.
func (s *Sweeper) Stuck() error { return s.heartbeat.Stuck() }

// countStaged caches the number of stage records per protocol, so that Stats does not
// need to read files.
func (s *Sweeper) countStaged() {
	records, err := s.cfg.Records.ListStages("")
	if err != nil {
		s.cfg.Log.WithError(err).Debug("cannot count stage records") // StorageHealth and other calls report this error
		return
	}
	staged := map[string]int{}
	for protocol := range s.cfg.Attachers {
		staged[protocol] = 0
	}
	for _, r := range records {
		staged[r.Protocol]++
	}
	s.counters.setStaged(staged, s.countDirect(records))
}

// countDirect returns the value of Stats.Direct.
func (s *Sweeper) countDirect(records []*stagerecord.Stage) map[string]int {
	direct := map[string]int{}
	for _, r := range records {
		if !s.cfg.Follows(r.Pool()) {
			continue
		}
		count := direct[r.Pool()]
		if r.Target.Pool == "" {
			count++
		}
		direct[r.Pool()] = count
	}
	return direct
}

// counters guards a Stats with a mutex.
type counters struct {
	mu sync.Mutex
	Stats
}

func (t *counters) get() Stats {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.Stats
	now.Staged, now.Direct = maps.Clone(t.Staged), maps.Clone(t.Direct)
	return now
}

func (t *counters) addSweep(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.Ended = time.Now()
	t.Sweeps++
	if err != nil {
		t.Failed++
	}
}

func (t *counters) setSessions(all []orphan) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.Sessions, t.Lost = 0, 0
	for _, o := range all {
		t.Sessions += o.Sessions
		t.Lost += o.Lost
	}
}

func (t *counters) setOrphans(n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.Orphans = n
}

func (t *counters) setStaged(byProtocol, direct map[string]int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.Staged, t.Direct = byProtocol, direct
}

func (t *counters) addRemoved() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.Removed++
}
