package retry

import (
	"context"
	"time"
)

// Ended is like ctx.Err, but also reads the clock. gRPC sends a call's deadline to the server, which can
// fail the call before the context's own timer fires.
func Ended(ctx context.Context) error {
	if deadline, ok := ctx.Deadline(); ok && !time.Now().Before(deadline) {
		return context.DeadlineExceeded
	}
	return ctx.Err()
}
