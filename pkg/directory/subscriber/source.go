package subscriber

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"github.com/envoyproxy/go-control-plane/pkg/resource/v3"
	"github.com/sirupsen/logrus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/directory/wire"
)

// reminderInterval is the time between warnings about a server that stays down.
const reminderInterval = 10 * time.Minute

var (
	reconnect = retry.Backoff{First: 100 * time.Millisecond, Max: time.Second}

	errNoAnswer = errors.New("the directory has not answered yet")
)

type deltaStream = discovery.AggregatedDiscoveryService_DeltaAggregatedResourcesClient

// event is a response from a server, or the failure of its stream.
type event struct {
	source   *source
	stream   deltaStream
	response *discovery.DeltaDiscoveryResponse
	err      error
}

// source is the state of the subscription to one server. Only Follow's goroutine changes it.
type source struct {
	server string
	names  []string
	log    logrus.FieldLogger

	err      error // nil while the stream is live
	warned   time.Time
	stream   deltaStream
	reports  map[string]directory.Report
	nonces   []string // of the responses that await an ACK or NACK
	rejected bool     // whether the node could not apply a response
}

// listen keeps a stream open and emits its events until ctx ends.
func (s *source) listen(ctx context.Context, o Options, events chan<- event) {
	emit := func(e event) {
		e.source = s
		select {
		case events <- e:
		case <-ctx.Done():
		}
	}
	for ctx.Err() == nil {
		for range reconnect.Attempts(ctx) {
			start := time.Now()
			emit(event{err: o.connect(s.server, func(conn *grpc.ClientConn) error { return s.subscribe(ctx, conn, o.Node, emit) })})
			if time.Since(start) > reconnect.Max {
				break // The backoff starts again after a stream that lasted.
			}
		}
	}
}

// subscribe asks for the reports and emits the responses until the stream fails.
func (s *source) subscribe(ctx context.Context, conn *grpc.ClientConn, node string, emit func(event)) error {
	stream, err := discovery.NewAggregatedDiscoveryServiceClient(conn).DeltaAggregatedResources(ctx)
	if err != nil {
		return err
	}
	err = stream.Send(&discovery.DeltaDiscoveryRequest{
		Node: &core.Node{Id: node, UserAgentName: "tarn"}, TypeUrl: resource.EndpointType, ResourceNamesSubscribe: s.names,
	})
	if err != nil && !errors.Is(err, io.EOF) { // After EOF, Recv returns the cause.
		return err
	}
	for {
		response, err := stream.Recv()
		if err != nil {
			return err
		}
		emit(event{stream: stream, response: response})
	}
}

// handle updates the source with an event.
func (s *source) handle(e event) {
	if e.err != nil {
		s.stream, s.reports, s.nonces, s.rejected = nil, nil, nil, false
		s.fail(e.err)
		return
	}
	if s.err != nil {
		s.log.Info("subscribed to the directory")
		s.err, s.warned, s.stream, s.reports = nil, time.Time{}, e.stream, map[string]directory.Report{}
	}
	for _, name := range e.response.GetRemovedResources() {
		delete(s.reports, name)
	}
	// Keep the readable reports even if another report causes a NACK, because the server does not
	// send a rejected response again.
	var unreadable error
	for _, r := range e.response.GetResources() {
		report, err := wire.Decode(r.GetResource().GetValue())
		if err != nil {
			unreadable = fmt.Errorf("cannot read the resource %q: %w", r.GetName(), err)
			delete(s.reports, r.GetName())
			continue
		}
		s.reports[r.GetName()] = report
	}
	if unreadable != nil {
		s.log.WithError(unreadable).Error("the node rejected an update of the directory")
		s.reply(e.response.GetNonce(), unreadable)
		return
	}
	s.nonces = append(s.nonces, e.response.GetNonce())
}

func (s *source) fail(err error) {
	s.err = err
	if time.Since(s.warned) >= reminderInterval {
		s.warned = time.Now()
		s.log.WithError(err).Warn("the directory does not answer; volumes keep their last addresses")
	}
}

func (s *source) answer() directory.Answer {
	answer := directory.Answer{Server: s.server, Err: s.err}
	for _, name := range slices.Sorted(maps.Keys(s.reports)) {
		answer.Reports = append(answer.Reports, s.reports[name])
	}
	return answer
}

// confirm sends an ACK or NACK for each pending response. result is the error from apply.
func (s *source) confirm(result error) {
	for _, nonce := range s.nonces {
		s.reply(nonce, result)
		s.rejected = s.rejected || result != nil
	}
	s.nonces = nil
	if s.rejected && result == nil {
		// The node has recovered, but xDS cannot withdraw a NACK. Subscribe again, so that the
		// server sends a new response that the node can acknowledge.
		s.rejected = false
		s.send(&discovery.DeltaDiscoveryRequest{ResourceNamesSubscribe: s.names})
	}
}

// reply sends an ACK if result is nil, and a NACK otherwise.
func (s *source) reply(nonce string, result error) {
	req := &discovery.DeltaDiscoveryRequest{ResponseNonce: nonce}
	if result != nil {
		req.ErrorDetail = status.Newf(codes.FailedPrecondition, "%.1000s", strings.ToValidUTF8(result.Error(), "?")).Proto()
	}
	s.send(req)
}

func (s *source) send(req *discovery.DeltaDiscoveryRequest) {
	req.TypeUrl = resource.EndpointType
	if err := s.stream.Send(req); err != nil {
		s.log.WithError(err).Debug("cannot answer the directory; the node will connect again")
	}
}
