package admin

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

const (
	socket                                    = "admin.sock"
	method Method[string, Progress, []string] = "test/call"
)

func serve(t *testing.T, handler func(context.Context, string, func(Progress)) ([]string, error)) *http.Server {
	t.Chdir(t.TempDir()) // The length of a socket's path is limited.
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	var s Server
	method.Handle(&s, handler)
	server := s.HTTP(t.Context())
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { _ = server.Close() })
	return server
}

func TestProgressArrivesWhileTheHandlerRuns(t *testing.T) {
	seen := make(chan Progress)
	serve(t, func(_ context.Context, text string, report func(Progress)) ([]string, error) {
		report(Progress{})
		first := <-seen
		report(Progress{Text: text})
		return []string{first.Text, (<-seen).Text}, nil
	})
	got, err := method.Call(t.Context(), socket, "a\nb", func(p Progress) { seen <- p })
	if err != nil || !slices.Equal(got, []string{"", "a\nb"}) {
		t.Fatalf("got %q, %v", got, err)
	}
}

func TestErrorsKeepTheirKindAndText(t *testing.T) {
	serve(t, func(_ context.Context, name string, _ func(Progress)) ([]string, error) {
		return nil, fmt.Errorf("outer: %w", fault.New(kinds[name], "%w", fault.New(fault.Busy, "100%%")))
	})
	for name, kind := range kinds {
		if _, err := method.Call(t.Context(), socket, name, nil); !errors.Is(err, kind) || err.Error() != "outer: 100%" {
			t.Errorf("%s: got %v of kind %v", name, err, fault.Kind(err))
		}
	}
}

func TestBadCallsAreRefused(t *testing.T) {
	serve(t, nil)
	if _, err := Method[None, None, None]("other").Call(t.Context(), socket, None{}, nil); !errors.Is(err, fault.Precondition) {
		t.Errorf("unknown method: %v", err)
	}
	if _, err := Method[int, None, None](method).Call(t.Context(), socket, 1, nil); !errors.Is(err, fault.Invalid) {
		t.Errorf("wrong type: %v", err)
	}
	if _, err := method.Call(t.Context(), socket, strings.Repeat("x", maxRequest), nil); err == nil {
		t.Error("an oversized request was accepted")
	}
}

func TestDisconnectCancelsTheHandler(t *testing.T) {
	ended := make(chan struct{})
	serve(t, func(ctx context.Context, _ string, report func(Progress)) ([]string, error) {
		defer close(ended)
		report(Progress{})
		<-ctx.Done()
		return nil, ctx.Err()
	})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	if _, err := method.Call(ctx, socket, "", func(Progress) { cancel() }); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	<-ended
}

func TestInterruptedCallDiffersFromStoppedDaemon(t *testing.T) {
	server := serve(t, func(_ context.Context, _ string, report func(Progress)) ([]string, error) {
		report(Progress{})
		<-t.Context().Done()
		return nil, nil
	})
	_, err := method.Call(t.Context(), socket, "", func(Progress) { _ = server.Close() })
	if !errors.Is(err, fault.Unavailable) || errors.Is(err, ErrNotRunning) {
		t.Errorf("interrupted call: %v", err)
	}
	if _, err := method.Call(t.Context(), socket, "", nil); !errors.Is(err, ErrNotRunning) {
		t.Errorf("stopped daemon: %v", err)
	}
}
