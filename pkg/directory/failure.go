package directory

import (
	"errors"
	"slices"
)

// poolError is a failure that concerns only the hosts of one pool.
type poolError struct {
	error
	pool string
}

func (e poolError) Unwrap() error { return e.error }

// PoolError marks an error as the failure of one pool, without changing its text. It returns nil for nil.
func PoolError(pool string, err error) error {
	if err == nil {
		return nil
	}
	return poolError{err, pool}
}

// Relevant returns a result of errors.Join without the failures of pools that the server does not report.
func (a Answer) Relevant(err error) error {
	var marked poolError
	if !errors.As(err, &marked) {
		return err
	}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		var kept []error
		for _, part := range joined.Unwrap() {
			kept = append(kept, a.Relevant(part))
		}
		return errors.Join(kept...)
	}
	if !a.HasPool(marked.pool) {
		return nil
	}
	return err
}

// HasPool reports whether the server reports a pool, in any state.
func (a Answer) HasPool(pool string) bool {
	return slices.ContainsFunc(a.Reports, func(r Report) bool { return r.Pool == pool })
}
