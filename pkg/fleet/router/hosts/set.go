// Package hosts tracks which storage host serves each pool of a router, and holds the connections to the hosts.
package hosts

import (
	"context"
	"crypto/tls"
	"errors"
	"slices"
	"sync"

	"github.com/sirupsen/logrus"
	"google.golang.org/grpc"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/directory/subscriber"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Config holds the settings of a Set.
type Config struct {
	Driver       string
	Routing      config.Routing
	RetiredPools []string
	// Name identifies this router among the subscribers of a directory.
	Name string
	// TLS returns the configuration for a connection to HOST:PORT.
	TLS         func(server string) *tls.Config
	DialOptions []grpc.DialOption
	Log         logrus.FieldLogger
}

// Set is a router's view of its hosts and pools. It is safe for concurrent use.
type Set struct {
	cfg     Config
	started chan struct{}
	queue   queue

	mu sync.Mutex
	// hosts and pools are replaced as a whole, so that callers can keep them.
	hosts []*Host
	pools []Pool
	// newest holds the highest generation of each pool that this process has seen.
	newest map[string]directory.Lineage
	// imports is keyed by pool.
	imports map[string]directory.Imports
	// held has the GUID that each host last had under the name of a pool, until it reports the pool as exported.
	held        map[holding]string
	fingerprint string
}

// New returns a set in which no host has answered yet.
func New(cfg Config) *Set {
	s := &Set{
		cfg: cfg, started: make(chan struct{}),
		newest: map[string]directory.Lineage{}, imports: map[string]directory.Imports{}, held: map[holding]string{},
	}
	for _, server := range cfg.Routing.Servers() {
		s.hosts = append(s.hosts, &Host{Server: server, Name: server, Err: errors.New("the router is starting")})
	}
	s.locateAll()
	return s
}

// Follow keeps the set current until ctx ends. Call it at most once.
func (s *Set) Follow(ctx context.Context) {
	start := sync.OnceFunc(func() { close(s.started) })
	subscriber.Follow(ctx, s.options(), func(_ context.Context, answers []directory.Answer) error {
		s.update(answers)
		start()
		return nil
	})
}

// Started returns a channel that Follow closes once each host has answered or failed.
func (s *Set) Started() <-chan struct{} { return s.started }

// Query updates the set once.
func (s *Set) Query(ctx context.Context) { s.update(subscriber.Query(ctx, s.options())) }

func (s *Set) options() subscriber.Options {
	return subscriber.Options{Servers: s.cfg.Routing.Servers(), TLS: s.cfg.TLS, Node: directory.RouterPrefix + s.cfg.Name, Log: s.cfg.Log}
}

// update takes one answer for each host, in the order of the hosts.
func (s *Set) update(answers []directory.Answer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hosts = slices.Clone(s.hosts)
	for i, old := range s.hosts {
		s.hosts[i] = old.after(answers[i], s.cfg, &s.queue)
		if s.hosts[i].channel != old.channel {
			// This ends the calls to a dead host. It can take seconds, and must not delay other hosts.
			go old.disconnect(s.cfg.Log)
		}
	}
	s.locateAll()
}

// Close closes the connections. Call it after Follow has returned.
func (s *Set) Close() {
	var all sync.WaitGroup
	for _, h := range s.Hosts() {
		all.Go(func() { h.disconnect(s.cfg.Log) })
	}
	all.Wait()
}

// Hosts returns all configured hosts. The caller must not change the result.
func (s *Set) Hosts() []*Host {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.hosts
}

// Pools returns the pools in the order of the configuration. The caller must not change the result.
func (s *Set) Pools() []Pool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pools
}

// Locate returns the named pool and its Err. The error is fault.NotFound only for a retired pool, because
// the orchestrator would forget the volumes of a pool that was dropped by mistake.
func (s *Set) Locate(name string) (Pool, error) {
	for _, p := range s.Pools() {
		if p.Name == name {
			return p, p.Err
		}
	}
	if slices.Contains(s.cfg.RetiredPools, name) {
		return Pool{}, fault.New(fault.NotFound, "pool %q is retired, so its volumes and snapshots do not exist", name)
	}
	return Pool{}, fault.New(fault.Unavailable, "pool %q is not configured: add it to hosts, or to retiredPools if its data is gone", volume.Printable(name))
}

// SetMasterKey sets the key from which the nodes' CHAP keys derive.
func (s *Set) SetMasterKey(key chap.Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fingerprint = key.Fingerprint()
	s.locateAll()
}

// MasterKeyError returns the KeyErr of all pools.
func (s *Set) MasterKeyError() (err error) {
	for _, p := range s.Pools() {
		err = errors.Join(err, p.KeyErr)
	}
	return err
}
