// Package fakedeadline lets a deadline pass at an event instead of a time. It is for tests of a
// child process that hangs, because such a child stops the clock of testing/synctest.
package fakedeadline

import (
	"context"
	"testing"

	"github.com/tarn-csi/tarn/test/poll"
)

// When returns a context that ends with context.DeadlineExceeded once ok returns true.
// Another goroutine calls ok. The test fails if the event does not occur.
func When(t testing.TB, event string, ok func() bool) context.Context {
	d := deadline{context.Background(), make(chan struct{})}
	go func() {
		defer close(d.passed)
		if err := poll.Wait(t.Context(), event, poll.Done(func() (bool, error) { return ok(), nil })); err != nil {
			t.Error(err)
		}
	}()
	t.Cleanup(func() { <-d.passed })
	return d
}

type deadline struct {
	context.Context
	passed chan struct{}
}

func (d deadline) Done() <-chan struct{} { return d.passed }

func (d deadline) Err() error {
	select {
	case <-d.passed:
		return context.DeadlineExceeded
	default:
		return nil
	}
}
