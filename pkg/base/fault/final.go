package fault

import (
	"context"
	"errors"
)

// IsFinal reports whether external-provisioner treats err as a final error (see checkError
// in its controller.go). After a final error, the provisioner assumes that no volume was
// created and never calls DeleteVolume.
func IsFinal(err error) bool {
	switch Kind(err) {
	case Busy, Aborted, Unavailable:
		return false
	case nil:
		return err != nil && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, context.Canceled)
	}
	return true
}

// KindOr returns the fault kind of err. If err has no fault kind, KindOr returns its second
// argument.
func KindOr(err, kind error) error {
	if k := Kind(err); k != nil {
		return k
	}
	return kind
}

// IgnoreNotFound returns nil if err has the kind NotFound, and otherwise err.
func IgnoreNotFound(err error) error {
	if Kind(err) == NotFound {
		return nil
	}
	return err
}
