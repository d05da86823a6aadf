package iscsi

import (
	"context"
	"errors"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/retry"
)

// The polling interval starts short, because most waits end almost immediately.
const (
	firstInterval = 10 * time.Millisecond
	lastInterval  = 500 * time.Millisecond
)

// errPollTimeout means that poll reached its time limit.
var errPollTimeout = errors.New("timed out")

// poll calls the check function repeatedly until that function returns true or an error.
// poll returns ctx.Err() if ctx ends, and errPollTimeout if the time limit expires.
func poll(ctx context.Context, limit time.Duration, check func() (done bool, err error)) error {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	backoff := retry.Backoff{First: firstInterval, Max: lastInterval, Factor: 1.5}
	for range backoff.Attempts(limited) {
		if done, err := check(); done || err != nil {
			return err
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return errPollTimeout
}
