package rebind

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

var errInjected = fault.New(fault.Unavailable, "injected failure")

// job is a request of a sidecar, or a command. Its context carries it.
type job struct {
	number int
	kind   string
	// router is nil unless the job ends with a router.
	router *router
	// wakes is the round in which a delayed job continues.
	wakes int
	// isKilled makes all further steps outside a host fail.
	isKilled bool
}

type jobKey struct{}

func jobOf(ctx context.Context) *job {
	j, _ := ctx.Value(jobKey{}).(*job)
	return j
}

// step is the next action of a job: a request to an API server or a host, a ZFS command, or a reply.
type step struct {
	*job
	what string
	// enters is set for a request to a host, and inside for a ZFS command.
	enters, inside *host
	result         chan error
}

func (x *step) isChange() bool { return x.inside != nil && !strings.HasPrefix(x.what, "read") }

// scheduler runs one step at a time. It needs a synctest bubble.
type scheduler struct {
	mu      sync.Mutex
	waiting []*step
	jobs    int
	trace   []string
}

func (s *scheduler) note(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.trace = append(s.trace, fmt.Sprintf(format, args...))
}

// start begins a job. Only finish may change the test's state, because it runs as a step of its own.
func (s *scheduler) start(j job, about string, work func(context.Context) error, finish func(error)) {
	s.jobs++
	j.number = s.jobs
	s.note("#%d starts: %s %s", j.number, j.kind, about)
	go func() {
		ctx := context.WithValue(context.Background(), jobKey{}, &j)
		err := work(ctx)
		err = cmp.Or(s.await(ctx, step{what: "reply"}), err)
		s.note("#%d ends: %v", j.number, err)
		finish(err)
	}()
	synctest.Wait()
}

// await returns when a step may run. After an error, the step must have no effect.
func (s *scheduler) await(ctx context.Context, next step) error {
	if next.job = jobOf(ctx); next.job == nil {
		return nil
	}
	next.result = make(chan error)
	s.mu.Lock()
	s.waiting = append(s.waiting, &next)
	s.mu.Unlock()
	return <-next.result
}

// ready lists the possible steps. A host gets two calls at a time, because Go would choose among two that wait for a lock.
func (s *scheduler) ready(keep func(*step) bool) []*step {
	list := slices.DeleteFunc(slices.Clone(s.waiting), func(x *step) bool { return x.enters != nil && x.enters.calls.Load() >= 2 || !keep(x) })
	slices.SortFunc(list, func(a, b *step) int { return cmp.Or(a.number-b.number, cmp.Compare(a.what, b.what)) })
	return list
}

func anyStep(*step) bool { return true }

func (s *scheduler) resume(x *step, err error) {
	if x.isKilled && x.inside == nil && x.enters == nil {
		err = errInjected
	}
	s.note("#%d %s: %v", x.number, x.what, err)
	s.waiting = slices.DeleteFunc(s.waiting, func(other *step) bool { return other == x })
	time.Sleep(time.Microsecond) // no two deletions have the same time
	x.result <- err
	synctest.Wait()
}
