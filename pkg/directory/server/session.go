package server

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"github.com/envoyproxy/go-control-plane/pkg/cache/v3"
	"github.com/envoyproxy/go-control-plane/pkg/resource/v3"
	"github.com/sirupsen/logrus"
	rpc "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/auth/grpctls"
	"github.com/tarn-csi/tarn/pkg/base/limit"
	"github.com/tarn-csi/tarn/pkg/directory"
)

// session is the state of one xDS stream. go-control-plane's server uses the session both as
// its stream and as its cache, so every request, response and subscription passes through it.
type session struct {
	grpc.ServerStream
	server *Server
	client netip.Addr
	ended  chan error

	mu     sync.Mutex
	info   directory.Subscriber
	topics map[string]*topic // by the type URL of v3
}

// topic is the state of one resource type on one stream.
type topic struct {
	url       string // as the client spells it
	wildcard  bool
	names     map[string]struct{}
	cost      int       // of the subscription
	last      *ackState // of the latest response
	rejection string
	// held maps the name of each ClusterLoadAssignment to its latest delivery to the client.
	held map[string]delivery
}

// ackState records whether the client has acknowledged a response.
type ackState struct {
	nonce   string
	version string // empty for delta, whose ACKs have no version
	acked   bool
}

// delivery records that a resource was sent. It holds the resource's hash and the ackState for
// that response.
type delivery struct {
	hash string
	ack  *ackState
}

// request has the methods that delta and state-of-the-world xDS requests share.
type request interface {
	GetNode() *core.Node
	GetTypeUrl() string
	GetResponseNonce() string
	GetErrorDetail() *rpc.Status
}

func newSession(server *Server, stream grpc.ServerStream, protocol string) *session {
	s := &session{
		ServerStream: stream, server: server, ended: make(chan error, 1), topics: map[string]*topic{},
		info: directory.Subscriber{Protocol: protocol, Connected: time.Now()},
	}
	if p, ok := peer.FromContext(stream.Context()); ok {
		s.client, s.info.Address = limit.AddressOf(p.Addr), p.Addr.String()
	}
	return s
}

// end closes the stream. The first caller determines the status.
func (s *session) end(err error) {
	select {
	case s.ended <- err:
	default:
	}
}

// receive reads a request and then calls checkNames. It returns the v3 form of the request's type URL, and whether the
// request is the first of that type. On an error, receive ends the session itself, because
// go-control-plane would discard the error.
func (s *session) receive(req request, checkNames func() error) (url string, first bool, err error) {
	if err = s.RecvMsg(req); err == nil {
		url = cmp.Or(v3Types[req.GetTypeUrl()], req.GetTypeUrl())
		first, err = s.admit(req, url)
	}
	if err == nil {
		err = checkNames()
	}
	if err != nil {
		s.end(err)
	}
	return url, first, err
}

// admit checks a request and creates its topic if necessary.
func (s *session) admit(req request, url string) (first bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if size := proto.Size(req.GetNode()); size > maxNodeBytes {
		return false, invalid("the node has %d bytes and the limit is %d: send less metadata", size, maxNodeBytes)
	}
	name := cmp.Or(s.info.Node, shorten(req.GetNode().GetId()))
	if caller := grpctls.Caller(s.Context()); caller.Role == certs.Node && caller.Name != name {
		return false, invalid("the certificate belongs to node %s, but the node ID is %q: correct nodeName", caller.Name, name)
	}
	s.info.Node = name
	switch t := s.topics[url]; {
	case s.info.Node == "":
		return false, invalid("the first request has no node ID: set node.id")
	case s.server.caches[url] == nil:
		return false, invalid("the type %q is unknown: ask for Cluster, ClusterLoadAssignment, Listener or RouteConfiguration", shorten(req.GetTypeUrl()))
	case t == nil:
		s.topics[url] = &topic{url: req.GetTypeUrl(), held: map[string]delivery{}}
		return true, nil
	case t.url != req.GetTypeUrl():
		return false, invalid("the stream already uses %s: open another stream for %s", t.url, req.GetTypeUrl())
	}
	return false, nil
}

// acknowledge records the ACK or NACK in a request, and reports whether the nonce is stale.
func (s *session) acknowledge(req request, version string) (stale bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.topics[req.GetTypeUrl()]
	r := t.find(req.GetResponseNonce())
	switch {
	case r == nil:
	case req.GetErrorDetail() != nil:
		s.info.LastNACK = time.Now()
		t.rejection = cmp.Or(shorten(req.GetErrorDetail().GetMessage()), "rejected without a reason")
		s.server.warnings.print("a subscriber rejected an update of the directory", s.fields(t.rejection))
	case version == r.version:
		r.acked = true
		if r == t.last {
			s.info.LastACK, t.rejection = time.Now(), ""
		}
	}
	return r != t.last
}

// find returns the ackState of the response with this nonce. It returns nil if the nonce is
// unknown, or if newer responses have replaced all resources of that response.
func (t *topic) find(nonce string) *ackState {
	if nonce == "" {
		return nil
	}
	if t.last == nil || t.last.nonce == nonce {
		return t.last
	}
	for _, d := range t.held {
		if d.ack.nonce == nonce {
			return d.ack
		}
	}
	return nil
}

// subscribe checks and records a subscription. It reports whether the client
// has already been sent a response of this type.
func (s *session) subscribe(url string, sub cache.Subscription) (answered bool, err error) {
	names := sub.SubscribedResources()
	cost, err := costOf(maps.Keys(names), slices.Values(s.server.unpublished(sub.ReturnedResources())))
	if err != nil {
		return false, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.topics[url]
	t.cost, cost = cost, 0
	for _, other := range s.topics {
		cost += other.cost
	}
	if err := checkCost(cost); err != nil {
		return false, err
	}
	t.wildcard, t.names = sub.IsWildcard(), maps.Clone(names)
	return t.last != nil, nil
}

// record stores r as the ackState of the latest response of a type. If the type is
// ClusterLoadAssignment, it also calls update to change the topic's deliveries. It returns the
// type URL in the client's API version.
func (s *session) record(url string, r *ackState, update func(held map[string]delivery)) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.topics[url]
	t.last = r
	if url == resource.EndpointType {
		update(t.held)
	}
	return t.url
}

// send sends a response, and ends the session if the client does not read.
func (s *session) send(response proto.Message) error {
	timer := time.AfterFunc(sendTimeout, func() {
		s.end(status.Errorf(codes.ResourceExhausted, "cannot send a response: the client has not read the earlier responses for %s: connect again", sendTimeout))
	})
	defer timer.Stop()
	return s.SendMsg(response)
}

// describe returns the status of the session's subscriber. Pending lists the pools in entries
// whose current report the subscriber has not acknowledged.
func (s *session) describe(entries map[string]entry) directory.Subscriber {
	s.mu.Lock()
	defer s.mu.Unlock()
	info := s.info
	for _, url := range makeOrder {
		if t := s.topics[url]; t != nil {
			info.Error = cmp.Or(info.Error, t.rejection)
		}
	}
	t := s.topics[resource.EndpointType]
	if t == nil {
		return info
	}
	for name, e := range entries {
		_, named := t.names[name]
		if !named && !t.wildcard {
			info.Ignored = append(info.Ignored, e.Pool)
		} else if d := t.held[name]; d.hash != e.hash || !d.ack.acked {
			info.Pending = append(info.Pending, e.Pool)
		}
	}
	slices.Sort(info.Pending)
	slices.Sort(info.Ignored)
	info.Pending, info.Ignored = slices.Compact(info.Pending), slices.Compact(info.Ignored)
	return info
}

func (s *session) warn(message, cause string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.server.warnings.print(message, s.fields(cause))
}

// fields returns the log fields of a warning. The caller holds s.mu.
func (s *session) fields(cause string) logrus.Fields {
	return logrus.Fields{"node": s.info.Node, "address": s.info.Address, logrus.ErrorKey: cause}
}

func invalid(format string, args ...any) error {
	return status.Errorf(codes.InvalidArgument, "cannot subscribe: "+format, args...)
}

// shorten returns a copy of the first 1,000 characters of a text that a client sent.
func shorten(text string) string { return fmt.Sprintf("%.1000s", text) }
