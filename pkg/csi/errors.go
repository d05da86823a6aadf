package csi

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/retry"
)

var codeByKind = map[error]codes.Code{
	fault.Invalid:      codes.InvalidArgument,
	fault.NotFound:     codes.NotFound,
	fault.Exists:       codes.AlreadyExists,
	fault.Range:        codes.OutOfRange,
	fault.Exhausted:    codes.ResourceExhausted,
	fault.Precondition: codes.FailedPrecondition,
	fault.Busy:         codes.Aborted,
	fault.Aborted:      codes.Aborted,
	fault.Unavailable:  codes.Unavailable,
}

// toStatus converts an error to a gRPC status that has a non-empty message and no details.
// It handles all errors of both CSI versions. If ctx is done, an unclassified or
// fault.Unavailable error is reported as Canceled or DeadlineExceeded.
func toStatus(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	code := codes.Internal
	kind := fault.Kind(err)
	known, ok := codeByKind[kind] // a missing entry must not become codes.OK
	switch {
	case ok && kind != fault.Unavailable:
		code = known
	case retry.Ended(ctx) != nil:
		code = status.FromContextError(retry.Ended(ctx)).Code()
	case ok:
		code = known
	case errors.Is(err, context.DeadlineExceeded):
		code = codes.DeadlineExceeded
	case errors.Is(err, context.Canceled):
		code = codes.Canceled
	default:
		if s, ok := status.FromError(err); ok {
			code = s.Code()
		}
	}
	text := err.Error()
	if s, ok := status.FromError(err); ok {
		text = s.Message()
	}
	if text == "" {
		text = code.String()
	}
	return status.Error(code, text)
}
