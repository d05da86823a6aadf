package nvme

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/retry"
)

// await repeats attempt until it succeeds. After the limit, it returns the last error.
func await(ctx context.Context, limit time.Duration, attempt func() error) (err error) {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for range (retry.Backoff{First: 5 * time.Millisecond, Max: 250 * time.Millisecond, Factor: 1.5}).Attempts(limited) {
		if err = attempt(); err == nil {
			return nil
		}
	}
	return cmp.Or(ctx.Err(), err)
}

// abandonable returns when work or ctx ends. It is for system calls that only the kernel's timeouts end.
func abandonable(ctx context.Context, work func() error) error {
	done := make(chan error, 1)
	go func() { done <- work() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// inParallel calls work for all items at once.
func inParallel[T any](items []T, work func(T) error) error {
	failures := make([]error, len(items))
	var group sync.WaitGroup
	for i, item := range items {
		group.Go(func() { failures[i] = work(item) })
	}
	group.Wait()
	return errors.Join(failures...)
}

// firstResult calls work for all items at once, and returns the first success without waiting for the others.
func firstResult[T, R any](items []T, work func(T) (R, error)) (result R, err error) {
	type outcome struct {
		result R
		err    error
	}
	outcomes := make(chan outcome, len(items))
	for _, item := range items {
		go func() {
			result, err := work(item)
			outcomes <- outcome{result, err}
		}()
	}
	for range items {
		o := <-outcomes
		if o.err == nil {
			return o.result, nil
		}
		err = errors.Join(err, o.err)
	}
	return result, err
}

// hold runs work under a lock.
func (a *Attacher) hold(ctx context.Context, key string, work func() error) error {
	release, err := a.locks.Lock(ctx, key)
	if err != nil {
		return err
	}
	defer release()
	return work()
}

// change runs work under a subsystem's lock. Work that outlives ctx keeps the lock, so a later Detach
// cannot miss a controller that the kernel is still creating.
func (a *Attacher) change(ctx context.Context, nqn string, work func() error) error {
	return abandonable(ctx, func() error { return a.hold(ctx, nqn, work) })
}
