package pool

import (
	"context"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// job is long work, such as a backup, that keeps a volume busy but gives way to any call that needs it.
type job struct {
	id     volume.ID
	cancel context.CancelCauseFunc
	ended  chan struct{}
}

// BeginJob returns a context that ends with the cause fault.Aborted when a call or a drain needs the volume.
// The caller must run an operation on the pool before it uses the volume, to detect a call or a drain
// that came first. It must call end once the volume is no longer busy.
func (p *Pool) BeginJob(ctx context.Context, id volume.ID) (_ context.Context, end func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	j := &job{id, cancel, make(chan struct{})}
	p.jobs.Store(j, nil)
	return ctx, func() {
		p.jobs.Delete(j)
		cancel(nil)
		close(j.ended)
	}
}

// InterruptJobs ends the jobs of a volume, and waits for them. The zero ID selects all volumes.
func (p *Pool) InterruptJobs(ctx context.Context, id volume.ID, by string) error {
	var interrupted []*job
	for key := range p.jobs.Range {
		if j := key.(*job); id == j.id || id == (volume.ID{}) {
			j.cancel(fault.New(fault.Aborted, "it was interrupted by %s", by))
			interrupted = append(interrupted, j)
		}
	}
	for _, j := range interrupted {
		select {
		case <-j.ended:
		case <-ctx.Done():
			return fmt.Errorf("a backup or restore of volume %s has not stopped yet: %w", j.id, ctx.Err())
		}
	}
	return nil
}

// HasJob reports whether a job is using a volume.
func (p *Pool) HasJob(id volume.ID) bool {
	for key := range p.jobs.Range {
		if key.(*job).id == id {
			return true
		}
	}
	return false
}
