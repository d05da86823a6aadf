package kube

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/op"
)

const (
	// eventPollInterval is how often the Recorder reads the findings.
	eventPollInterval = 5 * time.Second
	// eventDelay is how long a problem must last before it is reported. The delay avoids events
	// for short problems that the controller repairs by itself.
	eventDelay = 20 * time.Second
	// eventRepeatInterval is how often the event for an ongoing problem is sent again. Repeating
	// is necessary because the API server deletes events after an hour.
	eventRepeatInterval = 30 * time.Minute
	// eventBurst and eventRefillInterval configure the token bucket. Together they allow at most
	// 385 events per hour.
	eventBurst          = 25
	eventRefillInterval = 10 * time.Second
	// passTimeout limits the time that runPass spends sending events. Without a limit, a slow
	// pass could report problems that are already resolved.
	passTimeout = time.Minute
	// minBackoff and maxBackoff bound the retry delay after an API error.
	minBackoff, maxBackoff = 10 * time.Second, 5 * time.Minute
)

// RecorderConfig configures a Recorder.
type RecorderConfig struct {
	// Driver is the driver name, which is used as the event source.
	Driver string
	// Pod is the controller's pod. Events about anything but a volume are
	// attached to this pod. If Pod.Name is empty, those events are not sent.
	Pod Reference
	API *Client
	// Findings returns the state of all subjects. A subject that disappears gets no Recovered event. It must not block.
	Findings func() []Finding
	// OnSend is called with the result of each attempt to send an event.
	OnSend func(error)
	Log    logrus.FieldLogger
}

// Recorder sends a Kubernetes event when a problem begins or ends.
type Recorder struct {
	cfg     RecorderConfig
	states  map[string]*eventState // by Finding.Key
	tokens  tokenBucket
	backoff time.Duration
	retryAt time.Time // nothing is sent before this time
	logOnce op.LogOnce
	// warnedNamespaces records the namespaces in which the API server has rejected an event, so
	// that the warning is logged only once per namespace.
	warnedNamespaces map[string]bool
}

// eventState tracks the reporting of one volume, pool or server.
type eventState struct {
	Finding
	// since is the time at which the current condition was first seen. sentAt is the time at which
	// the event for this condition was last sent, skipped or rejected.
	since, sentAt time.Time
	// sentReason is the Reason of the last event that was sent. It differs from Finding.Reason if
	// the condition has changed since that event.
	sentReason string
}

// NewRecorder returns a Recorder. Call Run to start it.
func NewRecorder(cfg RecorderConfig) *Recorder {
	return &Recorder{cfg: cfg, states: map[string]*eventState{}, tokens: tokenBucket{left: eventBurst}, warnedNamespaces: map[string]bool{}}
}

// errForbidden means that the service account lacks a required permission.
var errForbidden = errors.New("forbidden")

// Run sends events until ctx is done or the service account turns out to lack a required
// permission.
func (t *Recorder) Run(ctx context.Context) {
	op.Every(ctx, eventPollInterval, func() bool { return t.runPass(ctx, time.Now()) })
}

// runPass reads the findings and sends the events that are due. It returns
// false if the Recorder should stop.
func (t *Recorder) runPass(ctx context.Context, now time.Time) bool {
	t.merge(now, t.cfg.Findings())
	if now.Before(t.retryAt) {
		return true
	}
	limited, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	err := t.sendDue(limited, now)
	isNew := t.logOnce.IsNewError("send", err)
	switch {
	case errors.Is(err, errForbidden):
		t.cfg.Log.WithError(err).Warn("Kubernetes events are disabled: permission denied")
		return false
	case err == nil:
		t.backoff = 0
	case ctx.Err() == nil:
		t.backoff = min(max(2*t.backoff, minBackoff), maxBackoff)
		t.retryAt = now.Add(t.backoff)
		if isNew {
			t.cfg.Log.WithError(err).Warn("cannot send events, will retry")
		}
	}
	return true
}

// merge updates the tracked states.
func (t *Recorder) merge(now time.Time, findings []Finding) {
	present := map[string]bool{}
	for _, f := range findings {
		present[f.Key] = true
		st := t.states[f.Key]
		switch {
		case f.Unknown:
		case f.Reason == "":
			if st != nil && st.sentReason == "" {
				delete(t.states, f.Key)
			} else if st != nil && st.Reason != ReasonRecovered {
				f.Reason, f.Message = ReasonRecovered, st.sentReason+" is resolved"
				t.states[f.Key] = &eventState{Finding: f, since: now.Add(-eventDelay), sentReason: st.sentReason}
			}
		case st == nil:
			t.states[f.Key] = &eventState{Finding: f, since: now}
		case st.Reason != f.Reason:
			t.states[f.Key] = &eventState{Finding: f, since: now, sentReason: st.sentReason}
		default:
			st.Finding = f
		}
	}
	for key := range t.states {
		if !present[key] {
			delete(t.states, key) // the volume was deleted
		}
	}
}

// dueEvents returns the states for which an event must be sent now. States that were never
// reported are sorted to the front. Within that group, pools and servers are sorted before
// volumes.
func (t *Recorder) dueEvents(now time.Time) []*eventState {
	var list []*eventState
	for _, st := range t.states {
		if st.sentAt.IsZero() && now.Sub(st.since) >= eventDelay || !st.sentAt.IsZero() && now.Sub(st.sentAt) >= eventRepeatInterval {
			list = append(list, st)
		}
	}
	slices.SortFunc(list, func(a, b *eventState) int {
		if c := a.sentAt.Compare(b.sentAt); c != 0 {
			return c
		}
		if a.isHostWide() != b.isHostWide() {
			if a.isHostWide() {
				return -1
			}
			return 1
		}
		return strings.Compare(a.Key, b.Key)
	})
	return list
}

// sendDue sends the pending events until the rate limit is reached. If an event cannot be
// sent, a later call retries that event.
func (t *Recorder) sendDue(ctx context.Context, now time.Time) error {
	for _, st := range t.dueEvents(now) {
		if !t.tokens.take(now) {
			return nil
		}
		if err := t.sendFinding(ctx, st, now); err != nil {
			return err
		}
		st.sentAt, st.sentReason = now, st.Reason
		if st.Reason == ReasonRecovered {
			delete(t.states, st.Key)
		}
	}
	return nil
}

// tokenBucket limits the event rate.
type tokenBucket struct {
	left float64
	at   time.Time
}

func (b *tokenBucket) take(now time.Time) bool {
	if !b.at.IsZero() {
		b.left = min(eventBurst, b.left+now.Sub(b.at).Seconds()/eventRefillInterval.Seconds())
	}
	b.at = now
	if b.left < 1 {
		return false
	}
	b.left--
	return true
}
