package meter

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/linux/kstat"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

const (
	// maxAge is the age at which a listing is repeated, for the space and the claims.
	maxAge = time.Minute
	// After a listing, the next one waits for pauseFactor times its duration, within these limits.
	maxPause    = 5 * time.Minute
	minPause    = 5 * time.Second
	pauseFactor = 9
	// laterWait is how long a call waits for a listing that replaces an earlier one.
	laterWait = time.Second
)

// ErrListing means that the first listing of a pool has not ended, so its volumes are missing.
var ErrListing = errors.New("still being listed")

// listing holds the volumes of a pool. Its maps never change, and are keyed by objset ID.
type listing struct {
	listed  time.Time
	volumes map[uint64]listedVolume
	// before holds the counters as they were just before the listing.
	before kstat.Pool
}

type listedVolume struct {
	report.VolumeUsage
	dataset string
}

// matches reports whether counters that were read after the listing belong to the volume with
// their ID. The name in older counters can be stale. Newer counters can be those of another dataset
// that has reused the ID, but their name is recent.
func (l listing) matches(objset uint64, c kstat.Counters) bool {
	return c.Created == l.before[objset].Created || c.Dataset == l.volumes[objset].dataset
}

// isStale reports whether the listing is old, or the counters indicate a volume that it lacks.
func (l listing) isStale(parent string, counters kstat.Pool) bool {
	for id, c := range counters {
		_, isVolume := l.volumes[id]
		// A zvol keeps its counters when it leaves the trash, so only its I/O shows the change.
		was := l.before[id]
		if strings.HasPrefix(c.Dataset, parent+"/") && (c.Created != was.Created || !isVolume && c.IO != was.IO) {
			return true
		}
	}
	return time.Since(l.listed) >= maxAge
}

// poolReading holds a listing and counters that were read after it. counters is nil if they are
// unreadable.
type poolReading struct {
	listing
	time     time.Time
	counters kstat.Pool
	// lacksCounters is true after ErrUnsafeCounters.
	lacksCounters bool
	err           error
}

// poolMeter keeps the listing of one pool.
type poolMeter struct {
	cfg    *Config
	layout record.Layout

	mu   sync.Mutex
	last listing
	// err is the error of the last attempt to list the pool.
	err error
	// running is closed when the current attempt ends. It is nil between attempts.
	running   chan struct{}
	patience  time.Time // the end of the callers' wait for running
	notBefore time.Time
}

// read reads the counters, and renews the listing if necessary.
func (p *poolMeter) read(ctx context.Context) poolReading {
	r, imported := p.readCounters()
	if !imported || r.counters == nil || !r.isStale(p.layout.Parent, r.counters) {
		return r
	}
	done, patience := p.startListing(r.counters)
	if done == nil {
		return r
	}
	ctx, cancel := context.WithDeadline(ctx, patience)
	defer cancel()
	select {
	case <-done:
	case <-ctx.Done():
	}
	if r, imported = p.readCounters(); imported && r.err == nil && r.listed.IsZero() {
		r.err = fmt.Errorf("pool %q is %w", p.layout.Name, ErrListing)
	}
	return r
}

func (p *poolMeter) readCounters() (r poolReading, imported bool) {
	p.mu.Lock()
	r.listing, r.err = p.last, p.err
	p.mu.Unlock()
	var err error
	r.counters, err = p.cfg.Counters(zfs.PoolOf(p.layout.Parent))
	r.time = time.Now()
	switch {
	case errors.Is(err, fs.ErrNotExist):
		r = poolReading{time: r.time, counters: kstat.Pool{}}
		if !p.cfg.Movable {
			r.err = fmt.Errorf("pool %q is not imported: run `zpool import %s`", p.layout.Name, zfs.PoolOf(p.layout.Parent))
		}
		return r, false
	case errors.Is(err, ErrUnsafeCounters):
		r.counters, r.lacksCounters = kstat.Pool{}, true
	case err != nil:
		r.err = fmt.Errorf("cannot read the I/O counters of pool %q: %w", p.layout.Name, err)
	}
	return r, true
}

// startListing starts a listing unless one is running. done is nil during the pause after a listing.
func (p *poolMeter) startListing(before kstat.Pool) (done <-chan struct{}, patience time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now := time.Now(); p.running == nil && !now.Before(p.notBefore) {
		p.running, p.patience = make(chan struct{}), now.Add(laterWait)
		if p.notBefore.IsZero() {
			p.patience = now.Add(p.cfg.FirstWait)
		}
		go p.list(before)
	}
	return p.running, p.patience
}

func (p *poolMeter) list(before kstat.Pool) {
	l := listing{listed: time.Now(), volumes: map[uint64]listedVolume{}, before: before}
	datasets, err := p.cfg.List(p.layout)
	for _, d := range datasets {
		if r, isVolume := p.layout.ReadChild(d); isVolume {
			l.volumes[uint64(d.Bytes("objsetid"))] = listedVolume{dataset: d.Name, VolumeUsage: report.VolumeUsage{
				Owner: record.ReadOwner(d), ID: r.ID.String(), UUID: r.UUID, Protocol: record.ProtocolOf(d),
				UsedBytes: d.Bytes("used"), SnapshotBytes: d.Bytes("usedbysnapshots"), Created: time.Unix(d.Bytes("creation"), 0),
			}}
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		p.last, p.err = l, nil
	} else {
		p.err = fmt.Errorf("cannot list the volumes of pool %q: %w", p.layout.Name, err)
	}
	p.notBefore = time.Now().Add(min(max(minPause, pauseFactor*time.Since(l.listed)), maxPause))
	close(p.running)
	p.running = nil
}
