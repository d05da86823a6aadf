package queue

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// play starts each upload when the one before has left the foreground. It returns their ends and attempts.
func play(t *testing.T, minutes ...int) []string {
	q, began, results := New(), time.Now(), make([]string, len(minutes))
	var all sync.WaitGroup
	var running atomic.Int32
	for i, m := range minutes {
		next := make(chan struct{})
		all.Go(func() {
			attempts, leave := 0, sync.OnceFunc(func() { close(next) })
			defer leave()
			err := q.Run(t.Context(), func(ctx context.Context) error {
				defer running.Add(-1)
				// The last one may still be stopping when the next one starts.
				if attempts++; running.Add(1) > 4 {
					t.Error("too many uploads run at once")
				}
				select {
				case <-time.After(time.Duration(m)*time.Minute + time.Second):
					return nil
				case <-ctx.Done():
					return ctx.Err()
				}
			}, leave)
			if results[i] = fmt.Sprintf("%d/%d", time.Since(began)/time.Minute, attempts); err != nil {
				t.Error(err)
			}
		})
		<-next
	}
	all.Wait()
	return results
}

func TestUploadsWaitOnlyForTheirLike(t *testing.T) {
	for name, c := range map[string]struct {
		minutes []int
		want    []string
	}{
		"quick after slow":         {[]int{900, 0}, []string{"900/1", "1/1"}},
		"two slow ones":            {[]int{900, 900, 0}, []string{"900/1", "901/1", "2/1"}},
		"medium after slow":        {[]int{900, 900, 5, 0}, []string{"900/1", "937/2", "37/2", "3/1"}},
		"a free slot is used":      {[]int{10, 900, 20, 5}, []string{"10/1", "901/1", "30/2", "35/2"}},
		"three slow and medium":    {[]int{900, 900, 900, 5}, []string{"900/1", "1687/4", "1800/5", "67/2"}},
		"displaced by a quick one": {[]int{4320, 40, 2}, []string{"4320/1", "74/2", "34/2"}},
		"displaced by a slow one":  {[]int{4320, 40, 900}, []string{"4320/1", "132/2", "1032/3"}},
		"time slices grow":         {[]int{4320, 900, 100}, []string{"4320/1", "1212/3", "312/3"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if got := play(t, c.minutes...); !slices.Equal(got, c.want) {
					t.Errorf("the ends and attempts are %v, want %v", got, c.want)
				}
			})
		})
	}
}

func TestCancelledUploadsFreeTheirSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, cause := New(), errors.New("the volume was deleted")
		ctx, cancel := context.WithCancelCause(t.Context())
		var all sync.WaitGroup
		for range 5 {
			all.Go(func() {
				if err := q.Run(ctx, func(ctx context.Context) error { <-ctx.Done(); return context.Cause(ctx) }, func() {}); err != cause {
					t.Errorf("got %v, want %v", err, cause)
				}
			})
		}
		time.Sleep(Patience + Share + time.Second)
		cancel(cause)
		if all.Wait(); len(q.shared)+len(q.unlimited) > 0 {
			t.Error("a slot is still taken")
		}
	})
}
