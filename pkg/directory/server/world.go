package server

import (
	"context"

	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"github.com/envoyproxy/go-control-plane/pkg/cache/v3"
	"github.com/envoyproxy/go-control-plane/pkg/resource/v3"
	"github.com/envoyproxy/go-control-plane/pkg/server/sotw/v3"
)

// worldStream adapts a session to state-of-the-world xDS, the variant that does not use deltas.
type worldStream struct{ *session }

func serveWorld(ctx context.Context, s *session) error {
	onlyByName := sotw.DeactivateLegacyWildcardForTypes([]string{resource.EndpointType, resource.RouteType})
	return sotw.NewServer(ctx, s, nil, sotw.WithOrderedADS(), onlyByName).StreamHandler(worldStream{s}, resource.AnyType)
}

// Recv returns the next request, and skips requests with a stale nonce. It cannot rely on
// go-control-plane for this check, because that library discards the nonce after each ACK.
func (s worldStream) Recv() (*cache.Request, error) {
	for {
		req := &cache.Request{}
		url, _, err := s.receive(req, func() error { return checkRequest(req.GetResourceNames(), nil, nil) })
		if err != nil {
			return nil, err
		}
		req.TypeUrl = url
		if stale := s.acknowledge(req, req.GetVersionInfo()); !stale {
			// The cache retains the request, so the copy has only the necessary fields.
			return &cache.Request{TypeUrl: url, ResourceNames: req.GetResourceNames(), ResponseNonce: shorten(req.GetResponseNonce())}, nil
		}
	}
}

// Send records a response and sends it in the client's API version.
func (s worldStream) Send(response *discovery.DiscoveryResponse) error {
	sent := &ackState{nonce: response.GetNonce(), version: response.GetVersionInfo()}
	response.TypeUrl = s.record(response.GetTypeUrl(), sent, func(held map[string]delivery) {
		for _, r := range response.GetResources() {
			held[nameOf(r)] = delivery{cache.HashResource(r.GetValue()), sent}
		}
	})
	for _, r := range response.GetResources() {
		if err := relabel(r, response.GetTypeUrl()); err != nil {
			return err
		}
	}
	return s.send(response)
}

// CreateWatch passes a state-of-the-world subscription to the cache of its type.
func (s *session) CreateWatch(req *cache.Request, sub cache.Subscription, out chan cache.Response) (func(), error) {
	answered, err := s.subscribe(req.GetTypeUrl(), sub)
	if err != nil {
		return nil, err
	}
	// The cache responds at once to a request whose version lacks the prefix s.server.epoch. A
	// NACK of the first response has such a version, so responses and NACKs would loop. Replace
	// the version to prevent this.
	if answered {
		req.VersionInfo = s.server.epoch
	}
	return s.server.caches[req.GetTypeUrl()].CreateWatch(req, sub, out)
}
