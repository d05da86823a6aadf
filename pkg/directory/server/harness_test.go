package server

import (
	"context"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	logtest "github.com/sirupsen/logrus/hooks/test"
	rpc "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/test/bubble"
)

// The kinds of resources, as the last parts of their names in v3.
const (
	clusters  = "cluster.v3.Cluster"
	endpoints = "endpoint.v3.ClusterLoadAssignment"
	routes    = "route.v3.RouteConfiguration"
	listeners = "listener.v3.Listener"
)

// variant is an API version and one of its two methods.
type variant struct{ api, method string }

var (
	worldVariants = []variant{{"v3", "Stream"}, {"v2", "Stream"}}
	deltaVariants = []variant{{"v3", "Delta"}, {"v2", "Delta"}}
	allVariants   = slices.Concat(worldVariants, deltaVariants)
)

func (v variant) isDelta() bool { return v.method == "Delta" }

func (v variant) url(kind string) string {
	if _, name, _ := strings.Cut(kind, ".v3."); v.api == "v2" {
		return "type.googleapis.com/envoy.api.v2." + name
	}
	return "type.googleapis.com/envoy.config." + kind
}

func (v variant) newStream(ctx context.Context, conn *grpc.ClientConn) (grpc.ClientStream, error) {
	return conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true},
		"/envoy.service.discovery."+v.api+".AggregatedDiscoveryService/"+v.method+"AggregatedResources")
}

// ask is a request of either variant.
type ask struct {
	node                              *core.Node
	kind, names, drop, version, nonce string
	nack                              *rpc.Status
	initial                           map[string]string
}

func (v variant) request(a ask) any {
	if v.isDelta() {
		return &discovery.DeltaDiscoveryRequest{
			Node: a.node, TypeUrl: v.url(a.kind), ResponseNonce: a.nonce, ErrorDetail: a.nack, InitialResourceVersions: a.initial,
			ResourceNamesSubscribe: strings.Fields(a.names), ResourceNamesUnsubscribe: strings.Fields(a.drop),
		}
	}
	return &discovery.DiscoveryRequest{
		Node: a.node, TypeUrl: v.url(a.kind), ResponseNonce: a.nonce, ErrorDetail: a.nack, VersionInfo: a.version, ResourceNames: strings.Fields(a.names),
	}
}

// reply is a response of either variant, or the end of the stream.
type reply struct {
	url, version, nonce string
	resources           []*anypb.Any
	removed             []string
	versions            map[string]string
	err                 error
}

func (v variant) read(stream grpc.ClientStream) reply {
	if !v.isDelta() {
		var m discovery.DiscoveryResponse
		err := stream.RecvMsg(&m)
		return reply{url: m.TypeUrl, version: m.VersionInfo, nonce: m.Nonce, resources: m.Resources, err: err}
	}
	var m discovery.DeltaDiscoveryResponse
	err := stream.RecvMsg(&m)
	r := reply{url: m.TypeUrl, nonce: m.Nonce, removed: m.RemovedResources, versions: map[string]string{}, err: err}
	for _, resource := range m.Resources {
		r.resources = append(r.resources, resource.Resource)
		r.versions[resource.Name] = resource.Version
	}
	return r
}

// fixture is a server in a synctest bubble. In a bubble, a test can prove that nothing is sent.
type fixture struct {
	*Server
	variant
	t        *testing.T
	logs     *logtest.Hook
	conn     *grpc.ClientConn
	listener *bufconn.Listener
}

// each runs a test for each variant, with a server that has the pools a and b.
func each(t *testing.T, variants []variant, test func(*testing.T, *fixture, *rawStream)) {
	for _, v := range variants {
		t.Run(v.api+v.method, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := start(t, v)
				f.publish("a b")
				test(t, f, f.open("n1"))
			})
		})
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func start(t *testing.T, v variant) *fixture {
	log, logs := logtest.NewNullLogger()
	server, listener, done := New(log), bufconn.Listen(1<<16), make(chan error)
	go func() { done <- server.Serve(t.Context(), listener, nil) }()
	t.Cleanup(func() { must(t, <-done) })
	f := &fixture{Server: server, variant: v, t: t, logs: logs, listener: listener}
	f.conn = f.connect()
	return f
}

func (f *fixture) connect() *grpc.ClientConn {
	conn, err := grpc.NewClient("passthrough:///directory", grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(1<<16),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return f.listener.DialContext(ctx) }))
	must(f.t, err)
	f.t.Cleanup(func() { must(f.t, conn.Close()) })
	return conn
}

func report(pool string) directory.Report {
	return directory.Report{Key: directory.Key{Pool: pool, Protocol: "nfs"}, State: directory.Online, Host: "nas1", GUID: "9153217700453216401", Addresses: []string{"192.0.2.1:2049"}}
}

// publish publishes pools, which are given as "a b=draining".
func (f *fixture) publish(pools string) {
	var reports []directory.Report
	for word := range strings.FieldsSeq(pools) {
		pool, state, hasState := strings.Cut(word, "=")
		r := report(pool)
		if hasState {
			r.State = directory.State(state)
		}
		reports = append(reports, r)
	}
	must(f.t, f.Publish(reports))
	synctest.Wait()
}

// expectPending checks the pending pools of the first subscriber.
func (f *fixture) expectPending(want string) {
	f.t.Helper()
	if got := strings.Join(f.Subscribers()[0].Pending, " "); got != want {
		f.t.Fatalf("the pending pools are %q, want %q", got, want)
	}
}

// rawStream is a client that sends its node only in the first request.
type rawStream struct {
	*fixture
	stream  grpc.ClientStream
	node    *core.Node
	names   map[string]string // by kind; a state-of-the-world ACK repeats the names
	replies chan reply
}

func (f *fixture) open(node string) *rawStream {
	stream, err := f.newStream(f.t.Context(), f.conn)
	must(f.t, err)
	s := &rawStream{f, stream, &core.Node{Id: node}, map[string]string{}, make(chan reply, 100)}
	go func() {
		for r := (reply{}); r.err == nil; {
			r = f.read(stream)
			s.replies <- r
		}
	}()
	return s
}

func (s *rawStream) send(a ask) {
	s.t.Helper()
	a.node, s.node = s.node, nil
	if !s.isDelta() {
		s.names[a.kind] = a.names
	}
	must(s.t, s.stream.SendMsg(s.request(a)))
	synctest.Wait()
}

func (s *rawStream) ack(kind string, r reply) {
	s.send(ask{kind: kind, names: s.names[kind], version: r.version, nonce: r.nonce})
}

func (s *rawStream) nack(r reply, previous string) {
	s.send(ask{kind: endpoints, names: s.names[endpoints], version: previous, nonce: r.nonce, nack: &rpc.Status{Message: "no nftables"}})
}

func (s *rawStream) next() reply {
	s.t.Helper()
	if synctest.Wait(); len(s.replies) == 0 {
		s.t.Fatal("the server sent nothing")
	}
	return <-s.replies
}

// expect checks the next response. The names are sorted, and a removed name starts with a minus.
func (s *rawStream) expect(kind, want string) reply {
	s.t.Helper()
	r := s.next()
	must(s.t, r.err)
	var names []string
	for _, resource := range r.resources {
		names = append(names, nameOf(resource))
		if resource.TypeUrl != r.url || r.version+r.versions[nameOf(resource)] == "" {
			s.t.Fatalf("a resource has the wrong type or no version: %+v", r)
		}
	}
	for _, name := range r.removed {
		names = append(names, "-"+name)
	}
	slices.Sort(names)
	if r.url != s.url(kind) || strings.Join(names, " ") != want || r.nonce == "" {
		s.t.Fatalf("got %s %q with the nonce %q, want %s %q", r.url, names, r.nonce, kind, want)
	}
	return r
}

// accept checks and acknowledges the next response.
func (s *rawStream) accept(kind, want string) reply {
	s.t.Helper()
	r := s.expect(kind, want)
	s.ack(kind, r)
	return r
}

func (s *rawStream) expectSilence() {
	s.t.Helper()
	if synctest.Wait(); len(s.replies) > 0 {
		s.t.Fatalf("the server sent %+v", <-s.replies)
	}
}
