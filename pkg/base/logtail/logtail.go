// Package logtail keeps the end of a log in memory. A pod cannot read its own log, so this is the
// only source that a command has on every kind of host.
package logtail

import (
	"strings"
	"sync"

	"github.com/sirupsen/logrus"
)

// Tail is a logrus hook that keeps the newest lines. It is safe for concurrent use.
type Tail struct {
	limitBytes int
	formatter  logrus.TextFormatter

	mu        sync.Mutex
	lines     []string
	sizeBytes int
}

// New returns a Tail that keeps whole lines of at most limitBytes in all. The newest line is always
// kept.
func New(limitBytes int) *Tail {
	return &Tail{limitBytes: limitBytes, formatter: logrus.TextFormatter{DisableColors: true}}
}

// Levels returns all levels, because the logger has already applied its own.
func (t *Tail) Levels() []logrus.Level { return logrus.AllLevels }

// Fire adds an entry, and drops the oldest lines beyond the limit.
func (t *Tail) Fire(e *logrus.Entry) error {
	line, err := t.formatter.Format(e)
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lines = append(t.lines, string(line))
	for t.sizeBytes += len(line); t.sizeBytes > t.limitBytes && len(t.lines) > 1; t.lines = t.lines[1:] {
		t.sizeBytes -= len(t.lines[0])
		t.lines[0] = ""
	}
	return nil
}

// String returns the lines, oldest first.
func (t *Tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return strings.Join(t.lines, "")
}
