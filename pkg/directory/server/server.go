// Package server publishes a storage host's reports through the Aggregated
// Discovery Service (xDS) and records which subscribers have acknowledged them.
package server

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/envoyproxy/go-control-plane/pkg/cache/types"
	"github.com/envoyproxy/go-control-plane/pkg/cache/v3"
	"github.com/envoyproxy/go-control-plane/pkg/resource/v3"
	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/directory/wire"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Server is the directory of one storage host.
type Server struct {
	// Fitness completes the answer of the status method. It is optional, and must be set before Serve.
	Fitness func() *directory.Fitness
	// VisibleZpools is likewise optional.
	VisibleZpools func() []string
	// Roster is likewise optional, and answers wire.RosterMethod.
	Roster func() any
	// HasEnded is likewise optional, and answers wire.EndedMethod.
	HasEnded func(context.Context, volume.Access) (bool, error)

	warnings warnings
	// epoch is a random prefix of every cache version, so no version repeats after a restart.
	epoch  string
	caches map[string]*cache.LinearCache
	// ready is closed by the first Publish.
	ready     chan struct{}
	readyOnce sync.Once

	mu        sync.RWMutex
	published map[string]entry // by resource name
	sessions  map[*session]struct{}
	// streams counts the sessions of each client address.
	streams map[netip.Addr]int
}

// entry is a published report and the hash of its ClusterLoadAssignment.
type entry struct {
	directory.Report
	hash string
}

// New returns a server. Its subscribers get no answer before the first Publish.
func New(log logrus.FieldLogger) *Server {
	s := &Server{
		warnings: warnings{log: log},
		epoch:    rand.Text()[:10] + "-",
		caches:   map[string]*cache.LinearCache{},
		ready:    make(chan struct{}),
		sessions: map[*session]struct{}{},
		streams:  map[netip.Addr]int{},
	}
	for _, url := range makeOrder {
		s.caches[url] = cache.NewLinearCache(url, cache.WithVersionPrefix(s.epoch))
	}
	return s
}

// Publish replaces all reports and sends the differences to the subscribers.
// Publish never waits for a subscriber. If a report is invalid, nothing changes.
func (s *Server) Publish(reports []directory.Report) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := make(map[string]entry, len(reports))
	updates := batch{}
	for _, report := range reports {
		name := report.Name()
		if _, repeated := next[name]; repeated {
			return fmt.Errorf("cannot publish %s: the pool is reported twice", name)
		}
		e, err := updates.add(report, s.published[name])
		if err != nil {
			return fmt.Errorf("cannot publish %s: %w", name, err)
		}
		next[name] = e
	}
	var removed []string
	for name := range s.published {
		if _, kept := next[name]; !kept {
			removed = append(removed, name)
		}
	}
	if err := s.updateCaches(updates, removed); err != nil {
		return fmt.Errorf("cannot publish the pools: %w", err)
	}
	s.published = next
	s.readyOnce.Do(func() { close(s.ready) })
	return nil
}

// batch holds new and changed resources by type URL and name.
type batch map[string]map[string]types.Resource

func (b batch) put(url string, r types.Resource) {
	if b[url] == nil {
		b[url] = map[string]types.Resource{}
	}
	b[url][cache.GetResourceName(r)] = r
}

// add puts the resources that a report creates or changes into the batch, and returns the
// report's entry. old is the previous entry, which is empty for a new pool.
func (b batch) add(report directory.Report, old entry) (entry, error) {
	isNew := old.hash == ""
	if !isNew && reflect.DeepEqual(report, old.Report) {
		return old, nil
	}
	assignment, err := wire.Encode(report)
	if err != nil {
		return entry{}, err
	}
	data, err := cache.MarshalResource(assignment)
	if err != nil {
		return entry{}, err
	}
	b.put(resource.EndpointType, assignment)
	if isNew {
		listener, err := newListener(report.Name(), managerType, routerType)
		if err != nil {
			return entry{}, err
		}
		b.put(resource.ClusterType, newCluster(report.Name()))
		b.put(resource.RouteType, newRoute(report.Name()))
		b.put(resource.ListenerType, listener)
	}
	report.Addresses, report.Identity = slices.Clone(report.Addresses), maps.Clone(report.Identity)
	return entry{report, cache.HashResource(data)}, nil
}

// updateCaches applies the updates and removals in dependency order. A resource is added before
// the resources that depend on it, and is removed after them.
func (s *Server) updateCaches(updates batch, removed []string) error {
	for _, url := range makeOrder {
		if len(updates[url]) == 0 {
			continue
		}
		if err := s.caches[url].UpdateResources(updates[url], nil); err != nil {
			return err
		}
	}
	if len(removed) == 0 {
		return nil
	}
	for _, url := range slices.Backward(makeOrder) {
		if err := s.caches[url].UpdateResources(nil, removed); err != nil {
			return err
		}
	}
	return nil
}

// Subscribers describes the open streams, sorted by node.
func (s *Server) Subscribers() []directory.Subscriber {
	return s.answer(allPools).Subscribers
}

// WaitAcked waits until every subscriber of the pool has acknowledged the pool's
// current reports. If ctx ends first, the error names the missing subscribers.
func (s *Server) WaitAcked(ctx context.Context, pool string) error {
	var laggards []string
	for range (retry.Backoff{First: time.Millisecond, Max: 20 * time.Millisecond}).Attempts(ctx) {
		laggards = nil
		for _, sub := range s.answer(pool).Subscribers {
			if len(sub.Pending) > 0 {
				laggards = append(laggards, fmt.Sprintf("%s at %s (%s)", sub.Node, sub.Address, cmp.Or(sub.Error, "no answer")))
			}
		}
		if len(laggards) == 0 {
			return nil
		}
	}
	return fmt.Errorf("cannot get an acknowledgement for pool %s from %s: %w; read Tarn's log on those nodes", pool, strings.Join(laggards, ", "), context.Cause(ctx))
}

// allPools is the argument of answer that selects every pool.
const allPools = ""

// answer returns the reports of a pool and the list of subscribers. A subscriber's Pending
// field shows whether it has yet to acknowledge those reports.
func (s *Server) answer(pool string) directory.Answer {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var answer directory.Answer
	entries := map[string]entry{}
	for name, e := range s.published {
		if pool == allPools || e.Pool == pool {
			entries[name] = e
			answer.Reports = append(answer.Reports, e.Report)
		}
	}
	for session := range s.sessions {
		if sub := session.describe(entries); sub.Node != "" {
			answer.Subscribers = append(answer.Subscribers, sub)
		}
	}
	slices.SortFunc(answer.Reports, func(a, b directory.Report) int {
		return cmp.Or(cmp.Compare(a.Pool, b.Pool), cmp.Compare(a.Protocol, b.Protocol))
	})
	slices.SortFunc(answer.Subscribers, func(a, b directory.Subscriber) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Address, b.Address))
	})
	return answer
}
