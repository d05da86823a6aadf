package provision

import (
	"maps"
	"reflect"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// failureLifetime is how long the error of a failed copy is stored. By default,
// external-provisioner retries at least every five minutes, so this covers three retries.
const failureLifetime = 15 * time.Minute

// copyFailures stores the errors of volume copies that failed after their CreateVolume call
// had timed out. The next retry of the call returns the stored error. Otherwise each retry
// would restart the copy and time out, and the orchestrator would never see the error.
type copyFailures struct {
	mu   sync.Mutex
	byID map[volume.ID]copyFailure
}

type copyFailure struct {
	request CreateRequest
	err     error
	at      time.Time
}

func (f *copyFailures) keep(id volume.ID, r CreateRequest, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.byID == nil {
		f.byID = map[volume.ID]copyFailure{}
	}
	f.byID[id] = copyFailure{request: r, err: err, at: time.Now()}
}

// take removes the stored error of a volume and returns it. It returns nil if no error is
// stored, or if the request that failed differs from r.
func (f *copyFailures) take(id volume.ID, r CreateRequest) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.byID, func(_ volume.ID, kept copyFailure) bool { return time.Since(kept.at) > failureLifetime })
	kept := f.byID[id]
	delete(f.byID, id)
	if !reflect.DeepEqual(kept.request, r) {
		return nil
	}
	return kept.err
}
