package op

import (
	"errors"
	"sync"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// LogOnce helps a background loop to log a persistent problem only once. It remembers the
// last state of each subject, such as a volume or a pool. The zero value is ready to use and
// safe for concurrent use.
type LogOnce struct {
	mu     sync.Mutex
	states map[string]string
}

// Changed records the state of a subject. It returns true if the state differs from the
// previous one, or if no state was recorded before.
func (l *LogOnce) Changed(subject, state string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.states == nil {
		l.states = map[string]string{}
	}
	old, known := l.states[subject]
	l.states[subject] = state
	return !known || old != state
}

// IsNewError records err and reports whether it differs from the previous error for that
// subject. If err is nil, IsNewError forgets the previous error and returns false.
func (l *LogOnce) IsNewError(subject string, err error) bool {
	switch {
	case err == nil:
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.states, subject)
		return false
	case errors.Is(err, fault.Busy):
		return l.Changed(subject, "busy") // Ignore the text, which contains a changing duration.
	}
	return l.Changed(subject, err.Error())
}

// Retain forgets the state of all subjects except those in the given set.
func (l *LogOnce) Retain(keep map[string]bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for subject := range l.states {
		if !keep[subject] {
			delete(l.states, subject)
		}
	}
}
