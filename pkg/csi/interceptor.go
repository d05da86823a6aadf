package csi

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"time"

	"github.com/grpc-ecosystem/go-grpc-middleware/v2/interceptors/recovery"
	"github.com/sirupsen/logrus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/tarn-csi/tarn/pkg/base/op"
)

// Interceptor returns the gRPC interceptor for both CSI versions. It assigns a request ID,
// applies a default deadline, recovers from panics, converts errors and logs the result. It
// does not lock volumes.
func Interceptor(log logrus.FieldLogger, deadline time.Duration) grpc.UnaryServerInterceptor {
	var requests atomic.Uint64
	var failures failureCounter
	recoverer := recovery.UnaryServerInterceptor(recovery.WithRecoveryHandlerContext(
		func(_ context.Context, p any) error { return &op.PanicError{Value: p, Stack: debug.Stack()} }))
	return func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		entry := log.WithFields(logrus.Fields{"request": requests.Add(1), "method": strings.TrimPrefix(info.FullMethod, "/")})
		subject := subjectOf(req)
		if subject != "" {
			entry = entry.WithField("subject", subject)
		}
		if l, ok := log.(interface{ IsLevelEnabled(logrus.Level) bool }); ok && l.IsLevelEnabled(logrus.DebugLevel) {
			entry.WithField("content", Redact(req)).Debug("request")
		}
		if _, ok := ctx.Deadline(); !ok {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, deadline)
			defer cancel()
		}
		start := time.Now()
		resp, err := recoverer(ctx, req, info, handler)
		if p, ok := errors.AsType[*op.PanicError](err); ok {
			entry = entry.WithField("stack", string(p.Stack))
		}
		err = toStatus(ctx, err)
		logEnd(entry.WithField("seconds", time.Since(start).Seconds()), &failures, info.FullMethod, subject, err)
		return resp, err
	}
}

// logEnd logs the result of an RPC. Only internal failures are logged at error level. When a
// failure repeats, occurrences 1, 2, 4, 8 and so on are logged normally. All other
// occurrences are logged at debug level.
func logEnd(entry *logrus.Entry, failures *failureCounter, method, subject string, err error) {
	code := status.Code(err)
	entry = entry.WithField("code", code.String())
	call := method + " " + subject
	if code == codes.OK {
		if n := failures.recordSuccess(call); n > 0 {
			entry = entry.WithField("failures", n)
		}
		if isMutating(method) {
			entry.Info("done")
		} else {
			entry.Debug("done")
		}
		return
	}
	reason := status.Convert(err).Message()
	n := failures.recordFailure(call, code, reason)
	if n > 1 {
		entry = entry.WithField("times", n)
	}
	entry = entry.WithField("reason", reason)
	switch {
	case !shouldLog(n):
		entry.Debug("failed again")
	case code == codes.Internal:
		entry.Error("failed")
	default:
		entry.Info("refused")
	}
}

// isMutating reports whether an RPC changes anything.
func isMutating(method string) bool {
	name := method[strings.LastIndexByte(method, '/')+1:]
	for _, service := range []string{"Group", "Controller", "Node"} {
		name = strings.TrimPrefix(name, service)
	}
	for _, read := range []string{"Get", "List", "Validate", "Probe"} {
		if strings.HasPrefix(name, read) {
			return false
		}
	}
	return true
}

// subjectOf returns the ID or name of the volume or snapshot in a request.
func subjectOf(req any) string {
	switch r := req.(type) {
	case interface{ GetVolumeId() string }:
		return printable(r.GetVolumeId())
	case interface{ GetSnapshotId() string }:
		return printable(r.GetSnapshotId())
	case interface{ GetGroupSnapshotId() string }:
		return printable(r.GetGroupSnapshotId())
	case interface{ GetName() string }:
		return printable(r.GetName())
	}
	return ""
}

// Redact formats a request for the debug log and omits all secrets.
func Redact(req any) string {
	m, ok := req.(proto.Message)
	if !ok {
		return fmt.Sprintf("%T", req)
	}
	return redact(m)
}
