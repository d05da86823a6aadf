package monitoring

import (
	"context"
	"net/http"
	"runtime"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

const maxScrapes = 4

// durationBuckets lists the histogram bounds in seconds. The smallest bound is about the
// time needed to read a ZFS property. The largest bound is the default operationTimeout.
var durationBuckets = []float64{.005, .025, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 120}

// Metrics holds the daemon's metrics in a private registry.
type Metrics struct {
	registry *prometheus.Registry
	calls    *prometheus.CounterVec
	callTime *prometheus.HistogramVec
	children *prometheus.CounterVec
	childAge *prometheus.HistogramVec
	events   *prometheus.CounterVec
	// hosts is nil unless the daemon is a router.
	hosts func() []Families
}

// NewMetrics returns new metrics. The version is reported in tarn_build_info.
func NewMetrics(version string) *Metrics {
	m := &Metrics{
		registry: prometheus.NewRegistry(),
		calls: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "tarn_rpcs_total", Help: "Completed CSI calls."}, []string{"csi", "method", "code"}),
		callTime: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "tarn_rpc_duration_seconds", Help: "Duration of CSI calls.", Buckets: durationBuckets}, []string{"csi", "method"}),
		children: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "tarn_children_total", Help: "Child processes that have ended."}, []string{"tool", "verb", "outcome"}),
		childAge: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "tarn_child_duration_seconds", Help: "Duration of child processes.", Buckets: durationBuckets}, []string{"tool", "verb"}),
		events: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "tarn_events_total", Help: "Attempts to send a Kubernetes event, by outcome: ok or failed."}, []string{"outcome"}),
	}
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "tarn_build_info", Help: "Always 1. The labels identify the build.", ConstLabels: prometheus.Labels{"version": version, "go": runtime.Version()}})
	build.Set(1)
	m.registry.MustRegister(m.calls, m.callTime, m.children, m.childAge, m.events, build,
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

// Register adds the metrics that are read from s on each scrape. Call it only once.
func (m *Metrics) Register(s Sources) {
	m.hosts = s.HostMetrics
	m.registry.MustRegister(stateCollector{s})
}

// Handler returns the handler for /metrics.
func (m *Metrics) Handler() http.Handler {
	return promhttp.HandlerFor(m.Gatherer(), promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes, DisableCompression: true})
}

// Gatherer returns the source of all metrics.
func (m *Metrics) Gatherer() prometheus.Gatherer { return prometheus.GathererFunc(m.gather) }

// Unary is an interceptor that records the number and duration of gRPC calls. It must be
// installed before csi.Interceptor in the chain, so that it sees errors after their
// conversion to gRPC codes.
func (m *Metrics) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	start := time.Now()
	resp, err := handler(ctx, req)
	version, method := splitMethod(info.FullMethod)
	m.calls.WithLabelValues(version, method, status.Code(err).String()).Inc()
	m.callTime.WithLabelValues(version, method).Observe(time.Since(start).Seconds())
	return resp, err
}

// InitCalls sets the counters of Internal and Unknown errors to zero for every method.
// Prometheus needs an earlier sample to detect an increase. Without the zero, the first error
// would raise no alert.
func (m *Metrics) InitCalls(services map[string]grpc.ServiceInfo) {
	for name, service := range services {
		for _, info := range service.Methods {
			version, method := splitMethod(name + "/" + info.Name)
			for _, code := range []codes.Code{codes.Internal, codes.Unknown} {
				m.calls.WithLabelValues(version, method, code.String())
			}
		}
	}
}

// splitMethod splits "/csi.v1.Controller/CreateVolume" into "v1" and "CreateVolume". The
// results are safe to use as metric labels: gRPC calls interceptors only for registered
// methods, so clients cannot create arbitrary label values.
func splitMethod(fullMethod string) (version, method string) {
	service, method, _ := strings.Cut(strings.TrimPrefix(fullMethod, "/"), "/")
	for _, v := range []string{"v0", "v1"} {
		if strings.HasPrefix(service, "csi."+v+".") {
			return v, method
		}
	}
	return run.Other, method
}

// Child records the outcome and duration of a finished child process.
func (m *Metrics) Child(_ context.Context, c run.Child, err error) {
	tool, verb := c.Kind()
	m.children.WithLabelValues(tool, verb, outcome(err)).Inc()
	m.childAge.WithLabelValues(tool, verb).Observe(time.Since(c.Since).Seconds())
}

// Events returns a function that counts attempts to send Kubernetes events. It initializes
// the "ok" and "failed" counters to zero, so that Prometheus sees the first failure as an
// increase.
func (m *Metrics) Events() func(error) {
	sent, failed := m.events.WithLabelValues("ok"), m.events.WithLabelValues("failed")
	return func(err error) {
		if err != nil {
			failed.Inc()
			return
		}
		sent.Inc()
	}
}

// outcome returns the outcome label for the result of a child process.
func outcome(err error) string {
	switch {
	case err == nil:
		return "ok"
	case run.ExitCode(err) > 0:
		return "failed"
	}
	return "killed" // also used for a process that could not be started
}
