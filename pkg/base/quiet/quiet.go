// Package quiet provides the logger for code whose log nobody reads.
package quiet

import (
	"io"

	"github.com/sirupsen/logrus"
)

// Logger returns a new logger that discards its messages.
func Logger() *logrus.Logger {
	log := logrus.New()
	log.SetOutput(io.Discard)
	return log
}
