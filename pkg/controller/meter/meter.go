package meter

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/linux/kstat"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// maxGap is how long after its period a reading can still start the next period. Rates over a
// longer time would not be current.
const maxGap = 45 * time.Second

// ErrUnsafeCounters means that a pool has its space, but no I/O. Only a result with rates reports it.
var ErrUnsafeCounters = errors.New("the I/O is not measured, because reading its counters can corrupt the kernel's memory before OpenZFS 2.2: " +
	"upgrade OpenZFS, or accept that risk with the setting allowUnsafeCounters")

// Config holds the settings and dependencies of a Meter.
type Config struct {
	Pools []record.Layout
	// Movable means that a pool that is not imported is no error.
	Movable bool
	// Counters is like kstat.ReadPool. It can also return ErrUnsafeCounters for an imported pool.
	Counters func(zpool string) (kstat.Pool, error)
	// List is like zfs.Client.ChildrenUsage. It must have a timeout.
	List func(pool record.Layout) ([]zfs.Dataset, error)
	// FirstWait is how long a call waits for the first listing of the pools.
	FirstWait time.Duration
}

// Meter reads the usage of all volumes. It is safe for concurrent use.
type Meter struct {
	pools []*poolMeter

	mu       sync.Mutex
	previous reading
}

// reading has an element for each pool, and the time of the latest one.
type reading struct {
	time  time.Time
	pools []poolReading
}

// New returns a Meter. It does not access the pools.
func New(cfg Config) *Meter {
	m := &Meter{}
	for _, l := range cfg.Pools {
		m.pools = append(m.pools, &poolMeter{cfg: &cfg, layout: l})
	}
	return m
}

// Totals returns the usage without rates.
func (m *Meter) Totals(ctx context.Context) report.Usage { return m.read(ctx).usage(reading{}) }

// Rates returns the usage with the rates since the previous call. It first waits until they cover
// period. Without a recent call, the period starts now. The only error is that of ctx.
func (m *Meter) Rates(ctx context.Context, period time.Duration) (report.Usage, error) {
	m.mu.Lock()
	start := m.previous
	m.mu.Unlock()
	if time.Since(start.time) > period+maxGap {
		start = m.read(ctx)
	}
	timer := time.NewTimer(period - time.Since(start.time))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
		return report.Usage{}, ctx.Err()
	}
	end := m.read(ctx)
	m.mu.Lock()
	m.previous = end
	m.mu.Unlock()
	return end.usage(start), ctx.Err()
}

func (m *Meter) read(ctx context.Context) reading {
	r := reading{pools: make([]poolReading, len(m.pools))}
	var all sync.WaitGroup
	for i, p := range m.pools {
		all.Go(func() { r.pools[i] = p.read(ctx) })
	}
	all.Wait()
	for _, p := range r.pools {
		if p.time.After(r.time) {
			r.time = p.time
		}
	}
	return r
}

// usage returns the volumes of r. It adds the rates since start, unless start is empty.
func (r reading) usage(start reading) report.Usage {
	u := report.Usage{Time: r.time, Volumes: []report.VolumeUsage{}}
	if start.pools != nil {
		u.Seconds = r.time.Sub(start.time).Seconds()
	}
	for i, p := range r.pools {
		u.Err = errors.Join(u.Err, p.err)
		if len(p.volumes) > 0 && (u.Listed.IsZero() || p.listed.Before(u.Listed)) {
			u.Listed = p.listed
		}
		var ratesOf func(objset uint64) report.Rates
		if start.pools != nil {
			ratesOf = p.ratesSince(start.pools[i])
			if p.lacksCounters && !errors.Is(u.Err, ErrUnsafeCounters) {
				u.Err = errors.Join(u.Err, ErrUnsafeCounters)
			}
		}
		for id, v := range p.volumes {
			if c, found := p.counters[id]; found && p.matches(id, c) {
				if v.Totals = &c.IO; ratesOf != nil {
					v.Rates = ratesOf(id)
				}
			}
			u.Volumes = append(u.Volumes, v.VolumeUsage)
		}
	}
	return u
}

// ratesSince returns a function that computes the rates of a dataset with counters in p.
func (p poolReading) ratesSince(start poolReading) func(objset uint64) report.Rates {
	began := uint64(math.MaxUint64)
	for _, c := range start.counters {
		began = min(began, c.Read)
	}
	if start.counters != nil && len(start.counters) == 0 {
		began = 0
	}
	seconds := p.time.Sub(start.time).Seconds()
	return func(objset uint64) report.Rates {
		now, was := p.counters[objset], start.counters[objset]
		if was.Created != now.Created {
			if now.Created < began {
				return report.Rates{} // the first reading missed the counters, so their totals cover more than the period
			}
			was = kstat.Counters{}
		}
		rate := func(now, was uint64) float64 { return float64(now-min(was, now)) / seconds }
		return report.Rates{
			Reads: rate(now.Reads, was.Reads), Writes: rate(now.Writes, was.Writes),
			ReadBytes: rate(now.ReadBytes, was.ReadBytes), WrittenBytes: rate(now.WrittenBytes, was.WrittenBytes),
		}
	}
}
