package certs

import (
	"context"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/retry"
)

// recheckInterval is the time between two checks of a connected peer's certificate.
const recheckInterval = time.Minute

// Recheck verifies an open connection regularly, because TLS does so only in the handshake. It returns
// the first failure, or nil when ctx ends.
func Recheck(ctx context.Context, verify func() error) error {
	for retry.Sleep(ctx, recheckInterval) {
		if err := verify(); err != nil {
			return err
		}
	}
	return nil
}
