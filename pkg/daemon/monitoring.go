package daemon

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/base/version"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/monitoring"
	"github.com/tarn-csi/tarn/pkg/monitoring/trace"
	"github.com/tarn-csi/tarn/pkg/node"
)

// monitor collects the data sources for metrics, health checks and the status page.
type monitor struct {
	metrics *monitoring.Metrics
	sources monitoring.Sources
	loops   []func() error // each returns an error if its background loop is stuck
}

func newMonitor(c config.Config, log logrus.FieldLogger) *monitor {
	o := &monitor{metrics: monitoring.NewMetrics(version.Version)}
	o.sources = monitoring.Sources{
		Driver: c.DriverName, Version: version.Version, Mode: c.Mode, Metrics: o.metrics.Handler(),
		Operations: map[string]func() []op.Running{}, Stuck: o.checkLoops, Log: log,
	}
	if c.HasNode() {
		o.sources.Node = c.NodeName
	}
	return o
}

func (o *monitor) addController(ctx context.Context, c config.Config, s *controller.Service, runner *run.Runner) error {
	meter, err := daemonMeter(ctx, c, s.Pools(), runner)
	if err != nil {
		return err
	}
	o.sources.Totals, o.sources.Rates, o.sources.VolumeMetricsLimit = meter.Totals, meter.Rates, int(c.VolumeMetricsLimit)
	o.sources.LastReconcile = s.Reconciler().Last
	o.sources.Schedules = s.Scheduler().Outcomes
	o.sources.KMS = s.Keys().KMSStatus
	o.sources.Operations["storage"] = s.Pools().Operations
	o.loops = append(o.loops, s.Reconciler().Stuck)
	return nil
}

func (o *monitor) addNode(s *node.Service, h *health) {
	o.sources.NodeStats = s.Sweeper().Stats
	o.sources.MissingPaths = s.PathKeeper().Missing
	o.sources.Operations["node"] = s.Operations().Running
	o.loops = append(o.loops, s.Sweeper().Stuck, h.heartbeat.Stuck)
}

// checkLoops returns an error that names every stuck background loop.
func (o *monitor) checkLoops() error {
	var all []error
	for _, stuck := range o.loops {
		all = append(all, stuck())
	}
	return errors.Join(all...)
}

// server returns the HTTP server. Call it after all services have been added.
func (o *monitor) server() *http.Server {
	o.metrics.Register(o.sources)
	return monitoring.Server(o.sources)
}

// handlePage answers api.GetPage, even if HTTP is off.
func (o *monitor) handlePage(commands *admin.Server) {
	render := monitoring.PageBody(o.sources)
	api.GetPage.Handle(commands, func(ctx context.Context, query url.Values, _ func(admin.None)) (string, error) {
		return render(ctx, query)
	})
}

// traceFlushTimeout is how long shutdown waits for the remaining spans to be exported.
const traceFlushTimeout = 5 * time.Second

// newTracer returns nil if no collector is configured. A nil tracer records no spans.
func newTracer(ctx context.Context, c config.Config, log logrus.FieldLogger) (*trace.Tracer, error) {
	if c.OTLPEndpoint == "" {
		return nil, nil
	}
	return trace.New(ctx, trace.Config{Endpoint: c.OTLPEndpoint, Driver: c.DriverName, Version: version.Version, Node: c.NodeName, Log: log})
}

func closeTracer(t *trace.Tracer, log logrus.FieldLogger) {
	ctx, cancel := context.WithTimeout(context.Background(), traceFlushTimeout)
	defer cancel()
	if err := t.Close(ctx); err != nil {
		log.WithError(err).Warn("cannot export the remaining traces at shutdown")
	}
}
