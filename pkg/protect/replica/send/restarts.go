package send

import (
	"fmt"
	"sync"
	"time"
)

const (
	// freeRestarts is the number of full streams after which a failing volume must wait.
	freeRestarts = 3
	// The wait doubles with each further full stream.
	firstWait, longestWait = time.Hour, 24 * time.Hour
)

// Restarts counts the full streams of each volume since its copy was last current. The zero value is ready for use.
type Restarts struct {
	mu     sync.Mutex
	byName map[string]restarts
}

type restarts struct {
	count int
	last  time.Time
	wait  time.Duration
}

func (r *Restarts) count(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byName == nil {
		r.byName = map[string]restarts{}
	}
	v := r.byName[name]
	if v.count, v.last = v.count+1, time.Now(); v.count >= freeRestarts {
		v.wait = min(max(2*v.wait, firstWait), longestWait)
	}
	r.byName[name] = v
}

// check returns an error while a volume must wait.
func (r *Restarts) check(name string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if v := r.byName[name]; time.Since(v.last) < v.wait {
		return fmt.Errorf("%d full streams have failed, so the next one waits until %s: fix the cause in the daemon's log, and run `tarn pool resend`", v.count, v.last.Add(v.wait).UTC().Format(time.RFC3339))
	}
	return nil
}

// Forget ends the wait of a volume.
func (r *Restarts) Forget(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.byName, name)
}
