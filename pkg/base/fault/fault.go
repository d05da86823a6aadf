// Package fault defines the kinds of errors listed in docs/troubleshooting.md. Lower layers
// create these errors, and only pkg/csi converts them to gRPC codes. This keeps gRPC and
// protobuf out of the rest of the driver.
package fault

import (
	"errors"
	"fmt"
)

// The kinds of failure. Test with errors.Is.
var (
	// Invalid means that the request is wrong regardless of the system's state.
	Invalid = errors.New("invalid argument")
	// NotFound means that the named volume, snapshot or node does not exist.
	NotFound = errors.New("not found")
	// Exists means that the name or path is already used by something that does not match the
	// request.
	Exists = errors.New("already exists")
	// Range means that the requested size is not supported.
	Range = errors.New("out of range")
	// Exhausted means that space, quota or another limited resource has run out.
	Exhausted = errors.New("resource exhausted")
	// Precondition means that the orchestrator or an administrator must act first.
	Precondition = errors.New("failed precondition")
	// Busy means that another operation has locked the volume. The call can be retried.
	Busy = errors.New("busy")
	// Aborted means that the caller must start over, for example after an invalid list token.
	Aborted = errors.New("aborted")
	// Unavailable means that a pool, server, module or device does not respond. A retry may
	// succeed.
	Unavailable = errors.New("unavailable")
)

// Error is a failure of a known kind. Text describes the failure and its remedy, and does
// not include the kind.
type Error struct {
	Kind error
	Text string
	// Cause is the error that was wrapped with %w, or nil. Text already includes the message of this
	// error.
	Cause error
}

// New returns an error of the given kind. The format may contain one %w.
func New(kind error, format string, args ...any) error {
	wrapped := fmt.Errorf(format, args...)
	return &Error{Kind: kind, Text: wrapped.Error(), Cause: errors.Unwrap(wrapped)}
}

func (e *Error) Error() string { return e.Text }

// Unwrap makes both the kind and the cause visible to errors.Is and errors.As.
func (e *Error) Unwrap() []error {
	if e.Cause == nil {
		return []error{e.Kind}
	}
	return []error{e.Kind, e.Cause}
}

// Kind returns the kind of the outermost Error in err's chain, or nil.
func Kind(err error) error {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Kind
	}
	return nil
}
