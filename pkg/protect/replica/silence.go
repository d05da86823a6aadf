package replica

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/retry"
)

// callers records when each host has last read the state of this one. That reveals an active host whose
// firewall drops the calls of this one.
type callers struct {
	started time.Time
	last    sync.Map
}

func (c *callers) note(host netip.Addr) { c.last.Store(host, time.Now()) }

// lastCall returns the last time at which a host that does not answer has called this one. The result is never before
// the start of this process, because a call just before that would not have been recorded.
func (c *callers) lastCall(answers []answer) time.Time {
	latest := c.started
	for host, called := range c.last.Range {
		hasAnswered := slices.ContainsFunc(answers, func(a answer) bool { return a.err == nil && a.host.Addr() == host })
		if called := called.(time.Time); !hasAnswered && called.After(latest) {
			latest = called
		}
	}
	return latest
}

// awaitSilence reports whether the hosts without an answer have made no call for the given time.
func (c *callers) awaitSilence(ctx context.Context, answers []answer, silence time.Duration) (bool, error) {
	if !slices.ContainsFunc(answers, func(a answer) bool { return a.err != nil }) {
		return true, nil
	}
	last := c.lastCall(answers)
	if !retry.Sleep(ctx, silence-time.Since(last)) {
		return false, ctx.Err()
	}
	return c.lastCall(answers).Equal(last), nil
}
