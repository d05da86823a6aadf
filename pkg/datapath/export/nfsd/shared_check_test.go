package nfsd

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
)

func TestCallersShareOnlyACheckThatBeginsLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		results := make(chan error)
		s := newSharedCheck(func() error { return <-results })
		var callers sync.WaitGroup
		expect := func(want error) {
			callers.Go(func() {
				if err := s.run(); !errors.Is(err, want) {
					t.Errorf("got %v, want %v", err, want)
				}
			})
			synctest.Wait()
		}
		stopped := errors.New("the server has stopped")
		expect(nil)
		for range 10 {
			expect(stopped)
		}
		results <- nil
		results <- stopped
		callers.Wait() // a third run would block forever, which fails the test
	})
}
