// Package subscribe limits a node's subscriptions to the pools that it uses. It decides when a subscription
// starts and ends. Package follow decides where a pool is.
package subscribe

import (
	"context"
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// linger is how long a subscription outlasts its last use. A drain waits for a node until its volumes
	// are unpublished, and the kubelet repeats a failed stage after at most 122 seconds.
	linger = 3 * time.Minute
	// scanInterval is the time between two readings of the stage records.
	scanInterval = 30 * time.Second
)

// Table is the part of follow.Table that Pools wraps.
type Table interface {
	Locate(ctx context.Context, pool, protocol string, published []netip.AddrPort) ([]netip.AddrPort, error)
	Release(pool string)
	Condition(pool, protocol string) (volume.Condition, bool)
	Locations() directory.Locations
}

// Follow keeps the Table's location of a pool current until ctx ends. It calls updated after each update.
type Follow func(ctx context.Context, pool string, hosts []string, updated func())

// Pools holds one subscription for each pool in use. It implements node.Directory.
type Pools struct {
	hosts map[string][]string
	table Table
	log   logrus.FieldLogger
	// wake makes Run start the new subscriptions.
	wake chan struct{}

	mu     sync.Mutex
	active map[string]*subscription
}

type subscription struct {
	// current is closed by the first update. Until then, the table can be of any age.
	current chan struct{}
	// stages counts the running stages, which may have no record yet.
	stages   int
	lastUsed time.Time
	// stop ends the subscription and waits for it. It is nil until Run has started the subscription.
	stop func()
}

// New returns Pools without subscriptions. hosts lists the directories of each pool that can move.
func New(hosts map[string][]string, table Table, log logrus.FieldLogger) *Pools {
	return &Pools{hosts: hosts, table: table, log: log, wake: make(chan struct{}, 1), active: map[string]*subscription{}}
}

// Run starts and ends the subscriptions until ctx ends. stages returns the node's stage records.
func (p *Pools) Run(ctx context.Context, stages func() ([]*stagerecord.Stage, error), follow Follow) {
	var running sync.WaitGroup
	defer running.Wait()
	start := func(pool string, s *subscription) {
		ctx, cancel := context.WithCancel(ctx)
		ended := make(chan struct{})
		s.stop = func() { cancel(); <-ended }
		running.Go(func() {
			defer close(ended)
			follow(ctx, pool, p.hosts[pool], sync.OnceFunc(func() { close(s.current) }))
		})
	}
	var once op.LogOnce
	for ctx.Err() == nil {
		idleSince := time.Now().Add(-linger) // before the scan, which can miss a stage that ends meanwhile
		if err := p.scan(stages); once.IsNewError("scan", err) {
			p.log.WithError(err).Warn("cannot read the stage records; following all pools")
		}
		// Wait for each end, so that two subscriptions never update the same pool.
		for pool, s := range p.adjust(idleSince, start) {
			s.stop()
			p.log.WithField("pool", pool).Info("stopped following an unused pool")
		}
		select {
		case <-p.wake:
		case <-time.After(scanInterval):
		case <-ctx.Done():
		}
	}
}

// scan marks the pools with a stage record as used. After an error, it marks all pools.
func (p *Pools) scan(stages func() ([]*stagerecord.Stage, error)) error {
	records, err := stages()
	staged := map[string]bool{}
	for _, r := range records {
		staged[r.Pool()] = true
	}
	for pool := range p.hosts {
		if staged[pool] || err != nil {
			p.use(pool, 0)
		}
	}
	return err
}

// use marks a pool as used now, and adds to its number of running stages.
func (p *Pools) use(pool string, stages int) *subscription {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.active[pool]
	if s == nil {
		s = &subscription{current: make(chan struct{})}
		p.active[pool] = s
		select {
		case p.wake <- struct{}{}:
		default:
		}
	}
	s.stages, s.lastUsed = s.stages+stages, time.Now()
	return s
}

// adjust starts the new subscriptions. It removes and returns the idle ones.
func (p *Pools) adjust(idleSince time.Time, start func(string, *subscription)) map[string]*subscription {
	p.mu.Lock()
	defer p.mu.Unlock()
	idle := map[string]*subscription{}
	for pool, s := range p.active {
		if s.stop == nil {
			start(pool, s)
		} else if s.stages == 0 && s.lastUsed.Before(idleSince) {
			idle[pool] = s
			delete(p.active, pool)
		}
	}
	return idle
}

// Follows implements node.Directory.
func (p *Pools) Follows(pool string) bool { return len(p.hosts[pool]) > 0 }

// Locate implements node.Directory. It subscribes if necessary, and waits until each host has answered or failed.
func (p *Pools) Locate(ctx context.Context, pool, protocol string, published []netip.AddrPort) (addresses []netip.AddrPort, err error) {
	select {
	case <-p.use(pool, 1).current:
		addresses, err = p.table.Locate(ctx, pool, protocol, published)
	case <-ctx.Done():
		err = fault.New(fault.Unavailable, "cannot locate pool %s: its hosts have not answered yet: %v", pool, ctx.Err())
	}
	if err != nil {
		p.use(pool, -1)
	}
	return addresses, err
}

// Release implements node.Directory.
func (p *Pools) Release(pool string) {
	p.table.Release(pool)
	p.use(pool, -1)
}

// Condition implements node.Directory.
func (p *Pools) Condition(pool, protocol string) (volume.Condition, bool) {
	return p.table.Condition(pool, protocol)
}

// Locations returns the locations of the subscribed pools. The table's other locations are stale.
func (p *Pools) Locations() directory.Locations {
	locations := maps.Clone(p.table.Locations())
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(locations, func(key directory.Key, _ directory.Location) bool { return p.active[key.Pool] == nil })
	return locations
}
