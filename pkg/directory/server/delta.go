package server

import (
	"context"

	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"github.com/envoyproxy/go-control-plane/pkg/cache/v3"
	"github.com/envoyproxy/go-control-plane/pkg/resource/v3"
	"github.com/envoyproxy/go-control-plane/pkg/server/delta/v3"

	"github.com/tarn-csi/tarn/pkg/directory/wire"
)

// deltaStream adapts a session to delta xDS, in which a response contains only the changes.
type deltaStream struct{ *session }

func serveDelta(ctx context.Context, s *session) error {
	return delta.NewServer(ctx, s, nil, delta.DeactivateLegacyWildcard()).DeltaStreamHandler(deltaStream{s}, resource.AnyType)
}

// Recv returns the next request. It also returns requests with a stale nonce, because in delta
// xDS they can still change the subscription.
func (s deltaStream) Recv() (*cache.DeltaRequest, error) {
	req := &cache.DeltaRequest{}
	url, first, err := s.receive(req, func() error {
		return checkRequest(req.GetResourceNamesSubscribe(), req.GetResourceNamesUnsubscribe(), req.GetInitialResourceVersions())
	})
	if err != nil {
		return nil, err
	}
	req.TypeUrl = url
	s.acknowledge(req, "")
	// The cache retains the request, so the copy has only the necessary fields.
	req = &cache.DeltaRequest{
		TypeUrl: url, ResponseNonce: shorten(req.GetResponseNonce()), InitialResourceVersions: req.GetInitialResourceVersions(),
		ResourceNamesSubscribe: req.GetResourceNamesSubscribe(), ResourceNamesUnsubscribe: req.GetResourceNamesUnsubscribe(),
	}
	if !first {
		req.InitialResourceVersions = nil
		return req, nil
	}
	// For these types, an empty list implies a wildcard. Make the wildcard explicit, because
	// go-control-plane does not let a client unsubscribe from an implicit one.
	if len(req.GetResourceNamesSubscribe()) == 0 && (url == resource.ClusterType || url == resource.ListenerType) {
		req.ResourceNamesSubscribe = []string{wire.Wildcard}
	}
	s.record(url, nil, func(held map[string]delivery) {
		earlier := &ackState{acked: true}
		for name, version := range req.GetInitialResourceVersions() {
			held[name] = delivery{version, earlier}
		}
	})
	return req, nil
}

// Send records a response and sends it in the client's API version.
func (s deltaStream) Send(response *discovery.DeltaDiscoveryResponse) error {
	sent := &ackState{nonce: response.GetNonce()}
	response.TypeUrl = s.record(response.GetTypeUrl(), sent, func(held map[string]delivery) {
		for _, r := range response.GetResources() {
			held[r.GetName()] = delivery{r.GetVersion(), sent}
		}
		for _, name := range response.GetRemovedResources() {
			delete(held, name)
		}
	})
	for _, r := range response.GetResources() {
		if err := relabel(r.GetResource(), response.GetTypeUrl()); err != nil {
			return err
		}
	}
	return s.send(response)
}

// CreateDeltaWatch passes a delta subscription to the cache of its type.
func (s *session) CreateDeltaWatch(req *cache.DeltaRequest, sub cache.Subscription, out chan cache.DeltaResponse) (func(), error) {
	if _, err := s.subscribe(req.GetTypeUrl(), sub); err != nil {
		return nil, err
	}
	// When a client subscribes to a resource that is unchanged or missing, the cache normally
	// sends nothing. Resetting the known version makes the cache send the resource or its
	// removal. The version becomes empty unless the request lists an initial version.
	known, all := sub.ReturnedResources(), false
	outdate := func(name string) { known[name] = req.GetInitialResourceVersions()[name] }
	for _, name := range req.GetResourceNamesSubscribe() {
		if name == wire.Wildcard {
			all = true
		} else {
			outdate(name)
		}
	}
	if all {
		for name := range known {
			outdate(name)
		}
	}
	return s.server.caches[req.GetTypeUrl()].CreateDeltaWatch(req, sub, out)
}
