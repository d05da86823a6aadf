// Package trace sends a span for each CSI call and child process to an OpenTelemetry
// collector. Tracing never blocks a call: spans that cannot be exported in time are dropped.
// Spans contain IDs, method and tool names, exit codes and masked command lines, but no
// requests or secrets.
package trace

import (
	"context"
	"errors"
	"path"
	"strings"
	"time"

	"github.com/sirupsen/logrus"
	"go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// sendTimeout limits the export of one batch of spans.
	sendTimeout = 10 * time.Second
	// maxLine limits the length in bytes of a command line in a span.
	maxLine = 1000
)

// Config configures a Tracer.
type Config struct {
	// Endpoint is the collector's OTLP/gRPC URL: http://HOST:PORT or https://HOST:PORT.
	Endpoint string
	// Driver, Version and Node identify the source of the spans. Node may be empty.
	Driver, Version, Node string
	// Log receives a message when exporting starts to fail and when it recovers.
	Log logrus.FieldLogger
}

// Tracer creates spans. A nil Tracer disables tracing.
type Tracer struct {
	provider *sdk.TracerProvider
	children trace.Tracer
}

// New returns a Tracer that connects to the collector on first use.
func New(ctx context.Context, c Config) (*Tracer, error) {
	exporter, err := otlptracegrpc.New(ctx, otlptracegrpc.WithEndpointURL(c.Endpoint), otlptracegrpc.WithTimeout(sendTimeout),
		otlptracegrpc.WithRetry(otlptracegrpc.RetryConfig{Enabled: false}))
	if err != nil {
		return nil, err
	}
	attrs := []attribute.KeyValue{attribute.String("service.name", "tarn"), attribute.String("service.version", c.Version), attribute.String("tarn.driver", c.Driver)}
	if c.Node != "" {
		attrs = append(attrs, attribute.String("host.name", c.Node))
	}
	provider := sdk.NewTracerProvider(sdk.WithBatcher(&loggingExporter{SpanExporter: exporter, log: c.Log}), sdk.WithResource(resource.NewSchemaless(attrs...)))
	return &Tracer{provider: provider, children: provider.Tracer("github.com/tarn-csi/tarn/pkg/base/run")}, nil
}

// Server returns an option that creates a span for each call, continuing the caller's trace
// if present. It skips Probe, which orchestrators call every few seconds.
func (t *Tracer) Server() grpc.ServerOption {
	if t == nil {
		return grpc.EmptyServerOption{}
	}
	return grpc.StatsHandler(otelgrpc.NewServerHandler(
		otelgrpc.WithTracerProvider(t.provider), otelgrpc.WithPropagators(propagation.TraceContext{}),
		otelgrpc.WithFilter(func(info *stats.RPCTagInfo) bool { return path.Base(info.FullMethodName) != "Probe" })))
}

// Client returns an option that continues the trace of a call on the host to which a router forwards it.
func (t *Tracer) Client() grpc.DialOption {
	if t == nil {
		return grpc.EmptyDialOption{}
	}
	return grpc.WithStatsHandler(otelgrpc.NewClientHandler(otelgrpc.WithTracerProvider(t.provider), otelgrpc.WithPropagators(propagation.TraceContext{})))
}

// Unary is an interceptor that adds the request's volume, snapshot and node IDs to the span.
func (t *Tracer) Unary(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	span := trace.SpanFromContext(ctx)
	if r, ok := req.(interface{ GetVolumeId() string }); ok {
		span.SetAttributes(attribute.String("csi.volume_id", volume.Printable(r.GetVolumeId())))
	}
	if r, ok := req.(interface{ GetSnapshotId() string }); ok {
		span.SetAttributes(attribute.String("csi.snapshot_id", volume.Printable(r.GetSnapshotId())))
	}
	if r, ok := req.(interface{ GetNodeId() string }); ok {
		span.SetAttributes(attribute.String("csi.node_id", volume.Printable(r.GetNodeId())))
	}
	return handler(ctx, req)
}

// Child records a span for a finished child process. The span is nested under the span of
// the CSI call that started the process, even if that call has already returned.
func (t *Tracer) Child(ctx context.Context, c run.Child, err error) {
	if t == nil {
		return
	}
	line := c.Line
	if len(line) > maxLine {
		line = strings.ToValidUTF8(line[:maxLine], "") + "..."
	}
	name := c.Tool
	if _, verb := c.Kind(); verb != "" && verb != run.Other {
		name += " " + verb
	}
	_, span := t.children.Start(ctx, name, trace.WithTimestamp(c.Since), trace.WithSpanKind(trace.SpanKindInternal),
		trace.WithAttributes(
			attribute.String("process.executable.name", c.Tool),
			attribute.String("process.command_line", line),
			attribute.Int("process.exit.code", run.ExitCode(err)),
		))
	if err != nil {
		span.SetStatus(codes.Error, failureReason(err))
	}
	span.End()
}

// failureReason describes why a child process failed, without including its output.
func failureReason(err error) string {
	var e *run.Error
	if errors.As(err, &e) && e.Err != nil {
		return e.Err.Error()
	}
	return "command failed"
}

// Close flushes the remaining spans. It gives up when ctx is done.
func (t *Tracer) Close(ctx context.Context) error {
	if t == nil {
		return nil
	}
	return t.provider.Shutdown(ctx)
}

// loggingExporter logs once when exporting starts to fail and once when it recovers. It
// needs no lock because the SDK exports batches sequentially.
type loggingExporter struct {
	sdk.SpanExporter
	log  logrus.FieldLogger
	lost int
}

func (t *loggingExporter) ExportSpans(ctx context.Context, spans []sdk.ReadOnlySpan) error {
	err := t.SpanExporter.ExportSpans(ctx, spans)
	switch {
	case err != nil:
		if t.lost == 0 {
			t.log.WithError(err).Warn("cannot export traces, dropping spans")
		}
		t.lost += len(spans)
	case t.lost > 0:
		t.log.WithField("lost", t.lost).Info("trace export recovered")
		t.lost = 0
	}
	return nil // the SDK would print the error to stderr
}
