package link

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/tarn-csi/tarn/pkg/base/admin"
)

// stalledStream belongs to a command that has stopped reading.
type stalledStream struct {
	grpc.ServerStream
	t *testing.T
}

func (s stalledStream) Context() context.Context { return s.t.Context() }
func (s stalledStream) RecvMsg(any) error        { return nil }

func (s stalledStream) SendMsg(any) error {
	<-s.Context().Done()
	return io.ErrClosedPipe
}

func TestNoCommandBlocksOrCrashesItsHost(t *testing.T) {
	for want, handler := range map[string]admin.Handler{
		"stopped reading":   func(_ context.Context, _ io.Reader, write func(any) error) { _ = write("progress") },
		"deadline exceeded": func(ctx context.Context, _ io.Reader, _ func(any) error) { <-ctx.Done() },
		"a bug":             func(context.Context, io.Reader, func(any) error) { panic("a bug") },
	} {
		synctest.Test(t, func(t *testing.T) {
			serving, stop := context.WithTimeout(t.Context(), time.Hour)
			defer stop()
			if err := answerCommand(serving, stalledStream{t: t}, handler); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		})
	}
}
