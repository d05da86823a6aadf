package subscriber

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/directory/wire"
)

// applyRetry is the pause before Follow repeats a failed apply.
const applyRetry = time.Second

// Follow subscribes to all servers and passes their answers to apply, until ctx ends. It first
// calls apply once every server has answered or failed, and then again after each change. The
// calls do not overlap, and apply must not modify the answers.
//
// Follow acknowledges a change only after apply has returned nil. After an
// error, Follow sends a NACK and repeats the call until the call succeeds. A directory.PoolError
// goes only to the servers that report its pool.
func Follow(ctx context.Context, o Options, apply func(context.Context, []directory.Answer) error) {
	if o.Names == nil {
		o.Names = []string{wire.Wildcard}
	}
	f := follower{log: o.Log, apply: apply, events: make(chan event), due: true}
	var group sync.WaitGroup
	defer group.Wait()
	for _, server := range o.Servers {
		s := &source{server: server, names: o.Names, log: o.Log.WithField("directory", server), err: errNoAnswer}
		f.sources = append(f.sources, s)
		group.Go(func() { s.listen(ctx, o, f.events) })
	}
	f.awaitAnswers(ctx)
	for ctx.Err() == nil {
		f.decide(ctx)
		f.awaitChange(ctx)
	}
}

// follower is the state of one call of Follow.
type follower struct {
	log     logrus.FieldLogger
	apply   func(context.Context, []directory.Answer) error
	sources []*source
	events  chan event

	answers []directory.Answer // of the latest apply
	due     bool               // whether apply must run even without a change
	result  error              // of the latest apply
	retry   <-chan time.Time   // set after a failed apply
}

// awaitAnswers waits until every server has answered or failed. Locating a pool any earlier
// could miss a second host that also claims the pool.
func (f *follower) awaitAnswers(ctx context.Context) {
	unheard := func(s *source) bool { return errors.Is(s.err, errNoAnswer) }
	timeout := time.After(answerTimeout)
	for slices.ContainsFunc(f.sources, unheard) {
		select {
		case e := <-f.events:
			e.source.handle(e)
		case <-timeout:
			for _, s := range f.sources {
				if unheard(s) {
					s.fail(s.err)
				}
			}
			return
		case <-ctx.Done():
			return
		}
	}
}

// awaitChange waits for an event or a retry. It then takes the other events
// that arrived during apply, so that the next decision uses current reports.
func (f *follower) awaitChange(ctx context.Context) {
	select {
	case e := <-f.events:
		if ctx.Err() != nil {
			return
		}
		e.source.handle(e)
	case <-f.retry:
		f.due = true
	case <-ctx.Done():
		return
	}
	for range f.sources {
		select {
		case e := <-f.events:
			e.source.handle(e)
		default:
		}
	}
}

// decide calls apply if an answer has changed or a call is due. It then sends the servers an
// ACK or NACK.
func (f *follower) decide(ctx context.Context) {
	var answers []directory.Answer
	for _, s := range f.sources {
		answers = append(answers, s.answer())
	}
	if f.due || !slices.EqualFunc(answers, f.answers, isSameAnswer) {
		err := f.apply(ctx, answers)
		if err != nil && ctx.Err() == nil && (f.result == nil || f.result.Error() != err.Error()) {
			f.log.WithError(err).Error("cannot apply the locations of the pools; the node will keep trying")
		}
		f.answers, f.result, f.due, f.retry = answers, err, false, nil
		if err != nil {
			f.retry = time.After(applyRetry)
		}
	}
	for i, s := range f.sources {
		s.confirm(answers[i].Relevant(f.result))
	}
}

// isSameAnswer ignores the text of errors, which differs between attempts to connect.
func isSameAnswer(a, b directory.Answer) bool {
	return (a.Err == nil) == (b.Err == nil) && reflect.DeepEqual(a.Reports, b.Reports)
}
