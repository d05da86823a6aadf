package trash

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// evictionLifetime and maxEvictions limit the age and number of the entries in
// report.Trash.Recent.
const (
	evictionLifetime = 10 * time.Minute
	maxEvictions     = 20
)

// trashState contains the sizes of the volumes in a pool's trash, and the history of
// evictions.
type trashState struct {
	// expiry and savepointExpiry are protected by the lock of the trash.
	expiry, savepointExpiry expiryClock
	// hasSaved is true after a new savepoint, which the last reconcile may have missed.
	hasSaved atomic.Bool
	// changed is true if cleaned may be outdated.
	changed atomic.Bool
	// cleaned is the last list that Clean has read. It is protected by the lock of the trash.
	cleaned []trashed

	mu      sync.Mutex
	sizes   map[string]size // by dataset
	evicted uint64
	recent  []report.Eviction
}

// size is the space that evictions can free.
type size struct {
	// freeable is a part of total, and needs no eviction of a guarded volume.
	freeable, total int64
}

// setSizes stores the space that each of the given volumes can free.
func (t *trashState) setSizes(list []trashed, g trashGraph) {
	freeable, total := g.freeable(), g.withGuarded().freeable()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sizes = map[string]size{}
	for _, e := range list {
		t.sizes[e.Dataset] = size{freeable[e.Dataset], total[e.Dataset]}
	}
}

// size returns the space that the given volumes can free. The second result is false if one of
// them has not been measured.
func (t *trashState) size(list []*record.Volume) (sum size, complete bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	complete = true
	for _, r := range list {
		n, measured := t.sizes[r.Dataset.Name]
		sum, complete = size{sum.freeable + n.freeable, sum.total + n.total}, complete && measured
	}
	return sum, complete
}

// State returns the last known state of the trash. It runs no command.
func (b *Bin) State(p *pool.Pool) report.Trash {
	records := inTrash(p.Index.ListTombstones())
	t := b.trashes[p]
	sum, _ := t.size(records)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.recent = slices.DeleteFunc(t.recent, func(e report.Eviction) bool { return time.Since(e.At) > evictionLifetime+b.cfg.ReconcileInterval })
	return report.Trash{Volumes: len(records), FreeableBytes: sum.freeable, GuardedBytes: sum.total - sum.freeable, Evicted: t.evicted, Recent: slices.Clone(t.recent)}
}

func (b *Bin) reportEviction(p *pool.Pool, e trashed) {
	b.pools.Log(e.record.ID).WithFields(logrus.Fields{"owner": e.Owner.String(), "used": volume.Size(e.UsedBytes).Rounded()}).
		Warn("destroyed a deleted volume early because the pool needs the space")
	b.trashes[p].addEviction(report.Eviction{TrashEntry: e.TrashEntry, At: time.Now()})
}

func (t *trashState) addEviction(e report.Eviction) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.evicted++
	t.recent = append(t.recent[max(0, len(t.recent)+1-maxEvictions):], e)
}

// HasVolumes reports whether the pool's index has a volume in the trash. It runs no command.
func HasVolumes(p *pool.Pool) bool { return len(inTrash(p.Index.ListTombstones())) > 0 }
