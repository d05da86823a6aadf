package tunnel

import (
	"context"
	"errors"
	"io"
	"sync"
)

// Serve answers requests concurrently. It returns nil when ctx or the input ends. The context of get ends with its
// request. Serve does not wait for a blocked read or write, because those of a standard stream cannot be interrupted.
func Serve(ctx context.Context, in io.Reader, out io.Writer, get func(ctx context.Context, target string) Page) error {
	open, end := context.WithCancelCause(ctx)
	answers := make(outbox)
	var running sync.Map // the context.CancelFunc of each request, by ID
	handle := func(m message) {
		if m.Cancel {
			if cancel, found := running.Load(m.ID); found {
				cancel.(context.CancelFunc)()
			}
			return
		}
		request, cancel := context.WithCancel(open)
		running.Store(m.ID, cancel)
		go func() {
			defer cancel()
			defer running.Delete(m.ID)
			answer := message{ID: m.ID}
			if m.Target != "" { // a ping has no target
				answer.Page = get(request, m.Target)
			}
			answers.send(request, answer)
		}()
	}
	go func() { end(answers.writeAll(open, out)) }()
	go func() { end(readMessages(in, handle)) }()
	<-open.Done()
	if cause := context.Cause(open); ctx.Err() == nil && !errors.Is(cause, io.EOF) {
		return cause
	}
	return nil
}
