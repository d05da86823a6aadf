package provision

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// attempt records what a CreateVolume call tried to create, so that a failed call can be
// rolled back.
type attempt struct {
	// uuid is the UUID that this call generated for the new volume. A rollback compares it with the
	// dataset's UUID, to avoid removing a volume that an earlier call created.
	uuid string
	// copySource is the source volume of a full copy. It is set only while that volume has a
	// temporary snapshot for the copy.
	copySource *origin
	demand     demand
	// resumeEvictions is set while a copy that is too large has paused the evictions of its pool.
	resumeEvictions func()
}

// newUUID generates and records the UUID of the new volume.
func (a *attempt) newUUID() string {
	a.uuid = volume.NewUUID()
	return a.uuid
}

// rollBack removes everything that a failed CreateVolume call created, and returns the
// call's original error. If the removal fails, rollBack returns fault.Unavailable instead,
// so that the orchestrator retries and does not forget the volume.
func (c creation) rollBack(ctx context.Context, p *pool.Pool, cause error) error {
	ctx, cancel := op.Uninterrupted(ctx, c.cfg.Operation)
	defer cancel()
	var err error
	if c.attempt.uuid != "" && fault.Kind(cause) != fault.Exists {
		err = c.removeCreated(ctx, p)
	}
	if err == nil && (c.isFullCopy() || c.Params.Encrypted) {
		err = c.destroyer.DeleteCopy(ctx, c.id)
	}
	if err != nil {
		return fault.New(fault.Unavailable, "%w; cannot remove the unfinished volume (%v): retry", cause, err)
	}
	c.destroyCopySnapshot(ctx)
	if fault.Kind(cause) == nil { // an earlier call that timed out may have created the volume
		if _, _, err := c.pools.Load(ctx, c.id, pool.AnyState); fault.Kind(err) != fault.NotFound {
			return fault.Pending(cause)
		}
	}
	return cause
}

// removeCreated removes the volume if the current CreateVolume call created it. There is no
// export to remove: the volume has been locked since its creation, so it cannot have been
// published.
func (c creation) removeCreated(ctx context.Context, p *pool.Pool) error {
	d, err := c.cfg.ZFS.Get(ctx, p.Dataset(c.id.Component))
	if errors.Is(err, zfs.ErrNotExist) || errors.Is(err, zfs.ErrBadValue) { // ErrBadValue means that the name is invalid, so the dataset cannot exist
		return nil
	}
	if err != nil {
		return err
	}
	if r, ours := record.Read(c.id, d); ours && r.UUID == c.attempt.uuid {
		return c.destroyer.RemoveDataset(ctx, p, r, c.destroyer.DestroyOrHide)
	}
	return nil
}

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
