package view

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
	"github.com/tarn-csi/tarn/pkg/monitoring"
	"github.com/tarn-csi/tarn/pkg/status"
)

// Config holds the settings of a Poller.
type Config struct {
	Hosts *hosts.Set
	// VolumeMetricsLimit is divided among the hosts.
	VolumeMetricsLimit int
	// Unbound returns the values of status.FleetPool.Unbound, by pool. It can be nil.
	Unbound func() map[string][]string
	// IsLeader reports whether this router exports the metrics of the hosts and sends their events.
	IsLeader func() bool
	Log      logrus.FieldLogger
}

// Poller keeps the last summary of each host in a running router. It is safe for concurrent use.
type Poller struct {
	cfg     Config
	reader  *Reader
	last    atomic.Pointer[sample]
	logOnce op.LogOnce
}

// NewPoller returns a poller. Call Run to start it.
func NewPoller(cfg Config) *Poller {
	p := &Poller{cfg: cfg, reader: NewReader(cfg.Hosts)}
	p.last.Store(&sample{})
	return p
}

// Run polls the hosts until ctx ends.
func (p *Poller) Run(ctx context.Context) {
	select {
	case <-p.cfg.Hosts.Started():
		op.Every(ctx, pollInterval, func() bool { p.poll(ctx); return true })
	case <-ctx.Done():
	}
}

func (p *Poller) poll(ctx context.Context) {
	next, last := p.reader.read(ctx, p.cfg.IsLeader(), p.cfg.VolumeMetricsLimit), p.last.Load()
	if ctx.Err() != nil {
		return
	}
	if p.cfg.Unbound != nil {
		unbound := p.cfg.Unbound()
		for i, pool := range next.fleet.Pools {
			next.fleet.Pools[i].Unbound = unbound[pool.Name]
		}
	}
	for i, h := range next.fleet.Hosts {
		if p.logOnce.IsNewError(h.Server, h.Err) {
			p.cfg.Log.WithError(h.Err).WithField("host", h.Server).Warn("cannot read the state of a host")
		}
		if was := last.indexOf(h.Server); h.Err != nil && was >= 0 {
			next.findings[i] = last.findings[was] // their recovery is reported when the host is back
		}
	}
	p.last.Store(&next)
}

func (r *sample) indexOf(address string) int {
	return slices.IndexFunc(r.members, func(m member) bool { return m.Server == address })
}

// Fleet returns the result of the last poll. The caller must not change it.
func (p *Poller) Fleet() status.Fleet { return p.last.Load().fleet }

// HostMetrics implements monitoring.Sources.HostMetrics.
func (p *Poller) HostMetrics() []monitoring.Families { return p.last.Load().metrics }

// SearchHost implements monitoring.Sources.SearchHost.
func (p *Poller) SearchHost(ctx context.Context, address string, q monitoring.Search) (monitoring.Matches, error) {
	last := p.last.Load()
	i := last.indexOf(address)
	if i < 0 {
		return monitoring.Matches{}, nil // a poll has just found that this is a second address of another host
	}
	ctx, cancel := context.WithTimeout(ctx, p.reader.timeout)
	defer cancel()
	return searchPage.Call(ctx, last.members[i], searchRequest{last.members[i].pools, q})
}
