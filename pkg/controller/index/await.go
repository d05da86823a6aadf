package index

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// Expect announces a call of Load. If the index has no snapshots yet, Await blocks until the caller
// calls done. The caller must do that after Load, and also if the listing fails.
func (x *Index) Expect() (done func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.loaded {
		return func() {}
	}
	expected := make(chan struct{})
	x.expected = expected
	return func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		x.expected = nil
		close(expected)
	}
}

// Await waits while the pool's snapshots are listed for the first time. It returns
// fault.Unavailable if ctx ends first. A nil result does not mean that the listing succeeded.
//
// A call must wait before it looks up a snapshot. It must also wait before it renames a volume,
// because the listing could then miss the volume's snapshots.
func (x *Index) Await(ctx context.Context, pool string) error {
	x.mu.Lock()
	expected := x.expected
	x.mu.Unlock()
	if expected == nil {
		return nil
	}
	select {
	case <-expected:
		return nil
	case <-ctx.Done():
		return fault.New(fault.Unavailable, "pool %q: its snapshots are still being listed: retry later", pool)
	}
}
