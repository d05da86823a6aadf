package admin

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

const (
	// maxRequest is the size limit of a request, in bytes.
	maxRequest = 1 << 20
	// ioTimeout limits the wait for a command that has stopped reading or writing.
	ioTimeout = 30 * time.Second
)

// Server holds the handlers of a daemon. The zero value is ready to use.
type Server struct{ mux http.ServeMux }

// HTTP returns an HTTP server for the handlers. Running calls are canceled when ctx ends.
func (s *Server) HTTP(ctx context.Context) *http.Server {
	return &http.Server{Handler: &s.mux, ReadHeaderTimeout: ioTimeout, BaseContext: func(net.Listener) context.Context { return ctx }}
}

// Handle registers the handler of the method. The handler's context ends when the command
// disconnects. The handler may report progress from several goroutines. Reports that arrive
// after the handler has returned are dropped.
func (m Method[Request, Report, Result]) Handle(s *Server, handler func(context.Context, Request, func(Report)) (Result, error)) {
	s.mux.HandleFunc("POST /"+string(m), func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		var mu sync.Mutex
		var ended bool
		send := func(v message[Report, Result]) {
			mu.Lock()
			defer mu.Unlock()
			if !ended && (write(w, v) != nil || v.Last) {
				ended = true
				cancel()
			}
		}
		var request Request
		var result Result
		// net/http detects a disconnect only after the whole body has been read.
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxRequest))
		if err == nil {
			err = json.Unmarshal(body, &request)
		}
		if err != nil {
			err = fault.New(fault.Invalid, "cannot read the request for %s: %w", m, err)
		} else {
			result, err = handler(ctx, request, func(v Report) { send(message[Report, Result]{Report: v}) })
		}
		if err != nil {
			send(message[Report, Result]{Last: true, Error: encodeError(err)})
			return
		}
		send(message[Report, Result]{Last: true, Result: result})
	})
}

// write sends one value without buffering it.
func write(w http.ResponseWriter, v any) error {
	control := http.NewResponseController(w)
	if err := control.SetWriteDeadline(time.Now().Add(ioTimeout)); err != nil {
		return err
	}
	if err := json.NewEncoder(w).Encode(v); err != nil {
		return err
	}
	return control.Flush()
}
