package importer

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/retry"
)

// settleTime is how long Kubernetes gets to delete or bind an object.
const settleTime = 2 * time.Minute

// await calls isDone until it reports true or fails.
func await(ctx context.Context, event string, isDone func() (bool, error)) error {
	limited, cancel := context.WithTimeout(ctx, settleTime)
	defer cancel()
	for range (retry.Backoff{First: 200 * time.Millisecond, Max: 2 * time.Second}).Attempts(limited) {
		if done, err := isDone(); done || err != nil {
			return err
		}
	}
	return cmp.Or(ctx.Err(), fmt.Errorf("timed out waiting for %s", event))
}
