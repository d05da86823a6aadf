package monitoring

import (
	"fmt"
	"log"
	"net/http"
	"strings"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/limit"
)

// Limits of the HTTP server.
const (
	writeTimeout = 30 * time.Second
	idleTimeout  = time.Minute
	maxHeader    = 16 << 10
)

// Connections holds the limits for the listener of the HTTP server.
var Connections = limit.Connections{Total: 256, PerAddress: 16}

// Server returns an HTTP server that runs Handler(s). The server has timeouts and limits the
// header size.
func Server(s Sources) *http.Server {
	return &http.Server{
		Handler: Handler(s), ReadHeaderTimeout: limit.HandshakeTimeout, ReadTimeout: limit.HandshakeTimeout, WriteTimeout: writeTimeout, ConnState: limit.TrackHTTP,
		IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeader, ErrorLog: log.New(errorLogWriter{s.Log}, "", 0),
	}
}

// errorLogWriter forwards the error log of net/http to the daemon's log.
type errorLogWriter struct{ to logrus.FieldLogger }

func (c errorLogWriter) Write(line []byte) (int, error) {
	c.to.WithField("reason", sanitize(strings.TrimSpace(string(line)))).Warn("cannot serve an HTTP request")
	return len(line), nil
}

// Handler serves /metrics, /healthz, /readyz and the status page at /. It accepts only GET
// and HEAD.
func Handler(s Sources) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", s.Metrics)
	mux.HandleFunc("GET /healthz", probeHandler(s.Stuck))
	mux.HandleFunc("GET /readyz", probeHandler(s.Ready))
	mux.HandleFunc("GET /{$}", (&statusPage{Sources: s}).serve)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Cache-Control", "no-store")
		h.Set("Content-Security-Policy", contentSecurityPolicy)
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("X-Content-Type-Options", "nosniff")
		mux.ServeHTTP(w, r)
	})
}

// probeHandler responds with "ok", or with status 503 and the probe's error.
func probeHandler(probe func() error) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		text := "ok"
		if err := probe(); err != nil {
			w.WriteHeader(http.StatusServiceUnavailable)
			text = err.Error()
		}
		_, _ = fmt.Fprintln(w, text) // fails only if the client has disconnected
	}
}
