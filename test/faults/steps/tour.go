// Package steps injects faults at each step of each RPC. A step is a side effect as defined
// by pkg/base/failpoint. The daemon is killed before and after the step, and the step is made to
// fail and to hang. The RPC is then retried. Its response and the host's state must match
// those of a run without faults.
//
// A tour is one volume lifecycle in which each call gets a fault at its k-th step. Together
// the tours cover every step.
package steps

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/tarn-csi/tarn/test/poll"
)

// World is the system under test: a daemon on a host that is both storage host and node.
type World interface {
	Conn() *grpc.ClientConn
	NodeID() string
	// Dir is a folder in which volumes are staged and published.
	Dir() string
	// Plan starts counting steps and injects the fault what (see pkg/base/failpoint) at step number
	// at.
	Plan(what string, at int) error
	// End ends the plan. It returns the steps so far, and starts the daemon again
	// if it was killed.
	End(ctx context.Context) (Outcome, error)
	// Hit reports whether the planned fault has been triggered.
	Hit() bool
	// Reconcile makes the daemon run a reconcile.
	Reconcile(ctx context.Context) error
	// Keys runs a subcommand of `tarn keys` for a volume ID or for allVolumes.
	Keys(ctx context.Context, action, target string) error
	// State lists the resources that volumes occupy on the host.
	State() ([]string, error)
	// Write and Read access a volume as a workload does.
	Write(path string, block bool, data []byte) error
	Read(path string, block bool, size int) ([]byte, error)
}

// Outcome is the result of a plan.
type Outcome struct {
	// Steps are the side effects, in order.
	Steps []string
	// Hit is true if the fault was triggered.
	Hit bool
}

// The faults that a tour can inject, as named in pkg/base/failpoint.
const (
	Count      = "count"
	KillBefore = "kill-before"
	KillAfter  = "kill-after"
	Fail       = "fail"
	Hang       = "hang"
)

// Tour is one volume lifecycle with injected faults.
type Tour struct {
	World World
	Use   Use
	// Disturb returns the fault for a call and the step at which to inject it. Step 0 means no
	// fault.
	Disturb func(call string) (what string, at int)
	// HangFor is how long the caller waits for a call that hangs.
	HangFor time.Duration
	// Timeout limits a single call, and also its retries as a whole.
	Timeout time.Duration
	// calls replaces the Use's lifecycle if it is set.
	calls func(*lifecycle) []call
	// Logf logs progress.
	Logf func(format string, args ...any)
}

// Report is the result of a tour.
type Report struct {
	// Answers and States hold each call's final response and the host's state after it.
	Answers []string
	States  [][]string
	// Steps holds the steps of each named call.
	Steps map[string][]string
	// Hits counts the triggered faults.
	Hits int
}

// Run runs the tour and compares it with reference. Pass nil to produce the reference.
func (t Tour) Run(ctx context.Context, reference *Report) (Report, error) {
	r := Report{Steps: map[string][]string{}}
	before, err := t.World.State()
	if err != nil {
		return r, err
	}
	if t.calls == nil {
		t.calls = (*lifecycle).calls
	}
	for k, c := range t.calls(newLifecycle(t.World, t.Use)) {
		what := fmt.Sprintf("%s, call %d (%s)", t.Use.Name, k, c.name)
		answer, err := t.callWithFault(ctx, c, &r)
		if err != nil {
			return r, fmt.Errorf("%s: %w", what, err)
		}
		state, err := t.state(ctx, c, reference, k)
		if err != nil {
			return r, err
		}
		r.Answers, r.States = append(r.Answers, answer), append(r.States, state)
		if reference != nil {
			if diff := cmp.Diff(reference.Answers[k], answer); diff != "" {
				return r, fmt.Errorf("%s: another answer:\n%s", what, diff)
			}
			if diff := cmp.Diff(reference.States[k], state); diff != "" {
				return r, fmt.Errorf("%s: something else is left:\n%s", what, diff)
			}
		}
		if c.then != nil {
			if err := c.then(ctx); err != nil {
				return r, fmt.Errorf("%s: %w", what, err)
			}
		}
	}
	after, err := t.World.State()
	if err == nil && !slices.Equal(before, after) {
		err = fmt.Errorf("%s: the end is not as the beginning:\n%s", t.Use.Name, cmp.Diff(before, after))
	}
	return r, err
}

// state returns the host's state after the k-th call. It may run a reconcile, because
// nothing else retries the secondary cleanup of a deletion.
func (t Tour) state(ctx context.Context, c call, reference *Report, k int) ([]string, error) {
	state, err := t.World.State()
	if err != nil || reference == nil || slices.Equal(state, reference.States[k]) {
		return state, err
	}
	if c.reconciled {
		if err := t.World.Reconcile(ctx); err != nil {
			return nil, err
		}
	}
	// The kernel and udev finish some changes asynchronously.
	err = poll.Within(t.Timeout).Wait(ctx, "the state of the reference", poll.Done(func() (done bool, err error) {
		state, err = t.World.State()
		return slices.Equal(state, reference.States[k]), err
	}))
	if errors.Is(err, poll.ErrNotYet) {
		return state, ctx.Err() // the caller reports the difference
	}
	return state, err
}

// callWithFault runs a call with its planned fault and retries until it succeeds.
func (t Tour) callWithFault(ctx context.Context, c call, r *Report) (string, error) {
	what, at := Count, 0
	named := c.name != "" && t.Use.Disturbs(c.name)
	if named {
		what, at = t.Disturb(c.name)
	}
	if err := t.World.Plan(what, at); err != nil {
		return "", err
	}
	first, leave := context.WithCancel(ctx)
	if what == Hang {
		go t.cancelWhenHung(first, leave)
	}
	answer, failed := t.once(first, c)
	leave()
	o, err := t.World.End(ctx)
	if err != nil {
		return "", fmt.Errorf("%s at step %d: %w", what, at, err)
	}
	if named {
		r.Steps[c.name] = o.Steps
	}
	switch {
	case !o.Hit && at > 0:
		return "", fmt.Errorf("%s: there is no step %d, but %q", what, at, o.Steps)
	case !o.Hit:
		return answer, failed
	}
	r.Hits++
	where := fmt.Sprintf("%s at step %d of %q", what, at, o.Steps)
	t.Logf("%s %s: %s: %v", t.Use.Name, c.name, where, failed)
	if !allowed(what, status.Code(failed)) {
		return "", fmt.Errorf("%s: the answer is %w", where, failed)
	}
	if t.Use.encrypted() { // The keys must be usable even if nobody retries the call.
		if err := t.World.Keys(ctx, "verify", allVolumes); err != nil {
			return "", fmt.Errorf("%s, before the retry: %w", where, err)
		}
	}
	if answer, err = t.repeat(ctx, c); err != nil {
		return "", fmt.Errorf("%s, then again: %w", where, err)
	}
	return answer, nil
}

// cancelWhenHung cancels a call after it has hung for HangFor.
func (t Tour) cancelWhenHung(ctx context.Context, leave func()) {
	hit := poll.Done(func() (bool, error) { return t.World.Hit(), nil })
	if poll.Within(t.Timeout).Every(2*time.Millisecond).Wait(ctx, "the fault", hit) != nil {
		return
	}
	timer := time.NewTimer(t.HangFor)
	defer timer.Stop()
	select {
	case <-timer.C:
		leave()
	case <-ctx.Done():
	}
}

// repeat retries a call while an earlier attempt blocks it, as an orchestrator does.
func (t Tour) repeat(ctx context.Context, c call) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	var answer string
	err := poll.Wait(ctx, "an answer", func() (err error) {
		if answer, err = t.once(ctx, c); status.Code(err) == codes.Aborted {
			return err
		}
		return poll.Stop(err)
	})
	return answer, err
}

func (t Tour) once(ctx context.Context, c call) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	m, err := c.do(ctx)
	if err != nil {
		return "", err
	}
	return render(m)
}

// allowed reports whether a call may return code after an injected fault. The code must make
// an orchestrator retry, and must not blame the volume or the request.
func allowed(what string, code codes.Code) bool {
	switch what {
	case KillBefore, KillAfter:
		return true // a killed daemon sends no response
	case Fail:
		return code == codes.OK || code == codes.Unavailable || code == codes.Internal || code == codes.FailedPrecondition
	case Hang:
		return code == codes.OK || code == codes.DeadlineExceeded || code == codes.Canceled
	}
	return code == codes.OK
}

// Patterns for values that differ between runs.
var (
	uuid    = regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}`)
	hash    = regexp.MustCompile(`[0-9a-f]{24,}`)
	when    = regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d[.\d]*Z`)
	hba     = regexp.MustCompile(`iblock_\d+`)
	temp    = regexp.MustCompile(`/[a-z]+-\d+/`) // of os.MkdirTemp
	wrapped = regexp.MustCompile(`"(ciphertext|keyID)":"[^"]*"`)
	// A volume that is removed and created again shifts device numbers and guids.
	serial = regexp.MustCompile(`(Minor: |"guid":")\d+`)
	// The ID of a publication is a time in milliseconds.
	publication = regexp.MustCompile(`\b\d{13}\b`)
)

// Normalize replaces the values that differ between runs with placeholders.
func Normalize(text string) string {
	text = wrapped.ReplaceAllString(text, "$1")
	text = uuid.ReplaceAllString(text, "UUID")
	text = hash.ReplaceAllString(text, "HASH")
	text = serial.ReplaceAllString(text, "${1}N")
	text = publication.ReplaceAllString(text, "PUBLICATION")
	text = when.ReplaceAllString(text, "TIME")
	text = temp.ReplaceAllString(text, "/TEMP/")
	return hba.ReplaceAllString(text, "iblock_N")
}

func render(m proto.Message) (string, error) {
	raw, err := protojson.Marshal(m)
	if err != nil {
		return "", err
	}
	// The whitespace of protojson differs between builds.
	var plain any
	if err := json.Unmarshal(raw, &plain); err != nil {
		return "", err
	}
	out, err := json.MarshalIndent(plain, "", " ")
	return Normalize(string(out)), err
}
