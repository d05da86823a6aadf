//go:build faults

package failpoint

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// These are the actions that a test can request in the plan file. The Count action injects
// no fault and only logs the side effects.
const (
	Count      = "count"
	KillBefore = "kill-before"
	KillAfter  = "kill-after"
	Fail       = "fail"
	Hang       = "hang"
)

// ErrInjected is the error that the Fail action injects.
var ErrInjected = errors.New("a fault was injected")

// hangPoll is how often the Hang action rereads the plan file to see whether it should stop
// blocking.
const hangPoll = 20 * time.Millisecond

// process injects faults into the current process. It follows the file "plan" in dir, which
// contains a plan ID, an action and a number N. The action is applied to the Nth side
// effect.
//
// Each side effect adds a line to the file "log". The numbering restarts when the plan ID
// changes. Side effects are ignored while the plan file is missing.
type process struct {
	dir string

	mu    sync.Mutex
	id    string
	count int
}

type plan struct {
	id     string
	action string
	at     int
}

// read returns the current plan, or false if the file is missing or invalid.
func (p *process) read() (plan, bool) {
	raw, err := os.ReadFile(filepath.Join(p.dir, "plan"))
	if err != nil {
		return plan{}, false
	}
	var now plan
	_, err = fmt.Sscan(string(raw), &now.id, &now.action, &now.at)
	return now, err == nil
}

func (p *process) begin(ctx context.Context, kind Kind, name string) (func(), error) {
	now, ok := p.read()
	if !ok {
		return func() {}, nil
	}
	n, err := p.next(now, kind, name)
	if err != nil {
		return nil, err
	}
	if n != now.at {
		return func() {}, nil
	}
	switch now.action {
	case KillBefore:
		kill()
	case KillAfter:
		return kill, nil
	case Fail:
		return nil, ErrInjected
	case Hang:
		return func() {}, p.hang(ctx, now.id)
	}
	return func() {}, nil
}

// next logs a side effect and returns its sequence number.
func (p *process) next(now plan, kind Kind, name string) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.id != now.id {
		p.id, p.count = now.id, 0
	}
	p.count++
	f, err := os.OpenFile(filepath.Join(p.dir, "log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return 0, err
	}
	_, err = fmt.Fprintf(f, "%s %s\n", kind, name)
	return p.count, errors.Join(err, f.Close())
}

// hang blocks until ctx ends or the plan is replaced or removed.
func (p *process) hang(ctx context.Context, id string) error {
	tick := time.NewTicker(hangPoll)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
			if now, ok := p.read(); !ok || now.id != id {
				return nil
			}
		}
	}
}

// kill sends SIGKILL to this process, like the OOM killer.
func kill() {
	_ = unix.Kill(unix.Getpid(), unix.SIGKILL)
	select {} // block until the signal arrives
}
