package fault

import (
	"context"
	"errors"
)

// Pending converts err to an error that orchestrators do not treat as final. The
// orchestrator will therefore repeat or undo the call. Use Pending when a failed call might
// have done part of its work. The error text does not change, and Pending(nil) returns nil.
func Pending(err error) error {
	switch kind := Kind(err); {
	case err == nil, kind == Unavailable, kind == Busy, kind == Aborted:
		return err
	case kind == nil && (errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)):
		return err
	}
	return New(Unavailable, "%w", err)
}
