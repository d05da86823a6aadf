package daemon

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	logtest "github.com/sirupsen/logrus/hooks/test"
	"golang.org/x/sync/errgroup"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/monitoring"
	"github.com/tarn-csi/tarn/test/poll"
)

func TestAnAddressInUseIsRefused(t *testing.T) {
	if l, err := listenHTTP("", nil); l != nil || err != nil {
		t.Errorf("no address: %v, %v", l, err)
	}
	l, err := listenHTTP("127.0.0.1:0", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	taken := l.Addr().String()
	if _, err := listenHTTP(taken, nil); fault.Kind(err) != fault.Precondition || !strings.Contains(err.Error(), "another process listens on "+taken) {
		t.Errorf("taken: %v", err)
	}
}

func TestIdleConnectionsDoNotBlockTheProbes(t *testing.T) {
	log, _ := logtest.NewNullLogger()
	l, err := listenHTTP("127.0.0.1:0", log)
	if err != nil {
		t.Fatal(err)
	}
	flood := func() error {
		for range 2 * monitoring.Connections.Total {
			idle, err := net.Dial("tcp", l.Addr().String())
			if err != nil {
				return err
			}
			t.Cleanup(func() { _ = idle.Close() })
		}
		return nil
	}
	// The second flood arrives during the request, and must not end it.
	server := monitoring.Server(monitoring.Sources{Log: log, Metrics: http.NotFoundHandler(), Stuck: flood})
	ctx, cancel := context.WithCancel(t.Context())
	var work errgroup.Group
	work.Go(func() error { return serveHTTP(ctx, l, server) })
	if err := flood(); err != nil {
		t.Fatal(err)
	}
	r, err := (&http.Client{Timeout: poll.DefaultLimit}).Get("http://" + l.Addr().String() + "/healthz")
	if err != nil || r.Body.Close() != nil || r.StatusCode != http.StatusOK {
		t.Errorf("got %v, %v", r, err)
	}
	cancel()
	if err := work.Wait(); err != nil {
		t.Error(err)
	}
}

// Shutdown completes a running response, but a stalled client cannot block it.
func TestHTTPDrains(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	idle, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer idle.Close()
	asked, finish := make(chan struct{}), make(chan struct{})
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		close(asked)
		<-finish
		_, _ = io.WriteString(w, "whole")
	})}
	ctx, end := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- serveHTTP(ctx, l, server) }()
	page := make(chan string, 1)
	go func() {
		r, err := http.Get("http://" + l.Addr().String())
		if err != nil {
			page <- err.Error()
			return
		}
		defer r.Body.Close()
		body, _ := io.ReadAll(r.Body)
		page <- string(body)
	}()
	<-asked
	end()
	close(finish)
	if got := <-page; got != "whole" {
		t.Errorf("the page is %q", got)
	}
	select {
	case err := <-served:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(poll.DefaultLimit):
		t.Fatal("it does not end")
	}
	if _, err := net.Dial("tcp", l.Addr().String()); err == nil {
		t.Error("it still listens")
	}
}

// The server returns an error if its listener fails.
func TestHTTPReturnsListenerError(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_ = l.Close()
	if err := serveHTTP(t.Context(), l, &http.Server{}); !errors.Is(err, net.ErrClosed) {
		t.Errorf("got %v", err)
	}
}
