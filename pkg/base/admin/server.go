package admin

import (
	"context"
	"encoding/json"
	"fmt"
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
	// IOTimeout limits the wait for a command that has stopped reading or writing.
	IOTimeout = 30 * time.Second
)

// Handler answers the JSON of a request, and passes each value of the response to write.
type Handler func(ctx context.Context, request io.Reader, write func(any) error)

// Server holds the handlers of a daemon. The zero value is ready to use.
type Server struct {
	handlers map[string]Handler
	// functions has the argument of each Handle, for Invoke.
	functions map[string]any
}

// Forward lets s answer a name with the handler that another server, or s itself, has for a method.
// It does nothing if that server lacks the method.
func (s *Server) Forward(name string, to *Server, method string) {
	if handler := to.handlers[method]; handler != nil {
		s.init()
		s.handlers[name] = handler
	}
}

func (s *Server) init() {
	if s.handlers == nil {
		s.handlers, s.functions = map[string]Handler{}, map[string]any{}
	}
}

// Handlers returns the handlers by the names of their methods, for a transport other than HTTP.
func (s *Server) Handlers() map[string]Handler { return s.handlers }

// HTTP returns an HTTP server for the handlers, which must all be registered. Running calls are canceled when ctx ends.
func (s *Server) HTTP(ctx context.Context) *http.Server {
	mux := http.NewServeMux()
	for name, handler := range s.handlers {
		mux.HandleFunc("POST /"+name, func(w http.ResponseWriter, r *http.Request) {
			handler(r.Context(), http.MaxBytesReader(w, r.Body, maxRequest), func(v any) error { return write(w, v) })
		})
	}
	return &http.Server{Handler: mux, ReadHeaderTimeout: IOTimeout, BaseContext: func(net.Listener) context.Context { return ctx }}
}

// Handle registers the handler of the method. The handler's context ends when the command
// disconnects. The handler may report progress from several goroutines. Reports that arrive
// after the handler has returned are dropped.
func (m Method[Request, Report, Result]) Handle(s *Server, handler func(context.Context, Request, func(Report)) (Result, error)) {
	s.init()
	s.functions[string(m)] = handler
	s.handlers[string(m)] = func(ctx context.Context, from io.Reader, write func(any) error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		var mu sync.Mutex
		var ended bool
		send := func(v message[Report, Result]) {
			mu.Lock()
			defer mu.Unlock()
			if !ended && (write(v) != nil || v.Last) {
				ended = true
				cancel()
			}
		}
		var request Request
		var result Result
		// net/http detects a disconnect only after the whole body has been read.
		body, err := io.ReadAll(from)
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
	}
}

// Answer is like Handle for a handler that reports no progress.
func (m Method[Request, Report, Result]) Answer(s *Server, handler func(context.Context, Request) (Result, error)) {
	m.Handle(s, func(ctx context.Context, r Request, _ func(Report)) (Result, error) { return handler(ctx, r) })
}

// Invoke is like Call for a server in this process. Nothing is encoded, so the handler's results arrive unchanged.
func (m Method[Request, Report, Result]) Invoke(ctx context.Context, s *Server, request Request, report func(Report)) (none Result, _ error) {
	handler, ok := s.functions[string(m)].(func(context.Context, Request, func(Report)) (Result, error))
	if !ok {
		return none, fmt.Errorf("this process has no handler for %s", m)
	}
	if report == nil {
		report = func(Report) {}
	}
	return handler(ctx, request, report)
}

// write sends one value without buffering it.
func write(w http.ResponseWriter, v any) error {
	control := http.NewResponseController(w)
	if err := control.SetWriteDeadline(time.Now().Add(IOTimeout)); err != nil {
		return err
	}
	if err := json.NewEncoder(w).Encode(v); err != nil {
		return err
	}
	return control.Flush()
}
