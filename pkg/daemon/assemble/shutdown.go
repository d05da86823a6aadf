package assemble

import (
	"context"
	"time"

	"github.com/sirupsen/logrus"
)

// DrainTimeout is how long shutdown waits for running calls.
const DrainTimeout = 30 * time.Second

// DrainOperations waits for operations that outlived their requests.
func DrainOperations(log logrus.FieldLogger, wait func(context.Context) error, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if err := wait(ctx); err != nil {
		log.WithError(err).Warn("shutdown timed out with an operation running; the next start will clean up")
	}
}
