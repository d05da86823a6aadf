package reconcile

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// surveyLifetime limits the age of the reading with which a pass compares an export. After a slow
// listing, the pass reads each export again.
const surveyLifetime = 10 * time.Second

// pass collects the results of a running reconcile.
type pass struct {
	began time.Time
	// before and after are the kernel's exports at the start and the end of the reconcile.
	before, after map[string]publish.Table
	// wasNFSStarting is true if before may describe an NFS server that had not started yet.
	wasNFSStarting bool
	// onlyServersFailed is true if the pass has errors, and each is that of a server that is down.
	onlyServersFailed bool
	// unwanted counts the stray exports that could not be removed, by protocol.
	unwanted map[string]int
	// unread is true if the volumes of a pool may be missing from records.
	unread atomic.Bool
	// unclaimed holds the errors of ClaimDamaged.
	unclaimed []error
	// beforeSnapshots is the result of updateListings.
	beforeSnapshots func(*pool.Pool)

	mu         sync.Mutex
	records    map[string][]*record.Volume // by pool
	errs       map[string]error            // by pool
	exportErrs map[string]error            // by UUID
	locked     map[string]bool             // by dataset
	postponed  map[string][]string         // report.Pool.PostponedRelocks, by pool
	repairs    map[report.Repair]uint64
	lost       map[string]bool // UUIDs of published volumes that have disappeared
}

func newPass(before map[string]publish.Table) *pass {
	return &pass{
		began: time.Now(), before: before, unwanted: map[string]int{}, records: map[string][]*record.Volume{}, errs: map[string]error{},
		exportErrs: map[string]error{}, locked: map[string]bool{}, postponed: map[string][]string{}, repairs: map[report.Repair]uint64{},
	}
}

// recentSurvey returns the exporter that remembers the pass's first reading, or nil.
func (r *pass) recentSurvey(protocol string) export.Exporter {
	if time.Since(r.began) > surveyLifetime {
		return nil
	}
	return r.before[protocol].Surveyed
}

// recordMissingKeys records the datasets that a reconcile could not mount because their key
// is not loaded.
func (r *pass) recordMissingKeys(p *pool.Pool, records []*record.Volume) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var locked []string
	for _, rec := range records {
		if errors.Is(r.exportErrs[rec.UUID], zfs.ErrNoKey) {
			locked = append(locked, rec.Dataset.Name)
		}
	}
	p.SetLocked(locked)
}

// recordPool stores the volumes of a pool, and the reason why they could not be restored.
func (r *pass) recordPool(p *pool.Pool, records []*record.Volume, err error) {
	if err != nil {
		r.unread.Store(true)
	}
	r.recordMissingKeys(p, records)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.records[p.Name], r.errs[p.Name] = records, err
}

// recordPoolError stores an error that does not prevent the removal of stray exports.
func (r *pass) recordPoolError(p *pool.Pool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.errs[p.Name] = err
}

func (r *pass) recordExportError(uuid string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.exportErrs[uuid] = err
}

func (r *pass) countRepair(kind report.Repair) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.repairs[kind]++
}

func (r *pass) setLocked(rec *record.Volume, locked bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.locked[rec.Dataset.Name] = locked
}

func (r *pass) recordPostponed(p *pool.Pool, sharers []*record.Volume) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, rec := range sharers {
		r.postponed[p.Name] = append(r.postponed[p.Name], rec.ID.String())
	}
}

// isLocked reports whether the dataset has a wrapped key that is not loaded.
func (r *pass) isLocked(dataset string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.locked[dataset]
}
