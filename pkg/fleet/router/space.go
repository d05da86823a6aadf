package router

import (
	"context"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc/status"

	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/controller/offer"
	driver "github.com/tarn-csi/tarn/pkg/csi"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
)

const (
	// spaceInterval is the time between two readings of a pool's free space.
	spaceInterval = 15 * time.Second
	// spaceRetry is the pause after a failed reading.
	spaceRetry   = time.Second
	spaceTimeout = 10 * time.Second
)

// space polls the free space of each pool, so that no call waits for a host that it does not need.
type space struct {
	hosts *hosts.Set
	// readings maps the name of a pool to its last reading.
	readings sync.Map
}

type reading struct {
	freeBytes int64
	limits    offer.Limits
	err       error
}

// run polls until ctx ends. It calls started when each pool has a reading.
func (s *space) run(ctx context.Context, started func()) {
	var first, loops sync.WaitGroup
	for _, p := range s.hosts.Pools() {
		first.Add(1)
		loops.Go(func() {
			pause := s.read(ctx, p.Name, p.Zone)
			first.Done()
			for retry.Sleep(ctx, pause) {
				pause = s.read(ctx, p.Name, p.Zone)
			}
		})
	}
	first.Wait()
	started()
	loops.Wait()
}

// read stores a reading, and returns the time until the next.
func (s *space) read(ctx context.Context, pool, zone string) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, spaceTimeout)
	defer cancel()
	freeBytes, limits, err := driver.ReadOffer(ctx, route{s.hosts, pool}.controller(), pool, zone)
	if err != nil {
		s.readings.Store(pool, reading{err: fmt.Errorf("cannot read the free space of pool %q: %s", pool, status.Convert(err).Message())})
		return spaceRetry
	}
	s.readings.Store(pool, reading{freeBytes: freeBytes, limits: limits})
	return spaceInterval
}

func (s *space) of(pool string) reading {
	if r, ok := s.readings.Load(pool); ok {
		return r.(reading)
	}
	return reading{err: fmt.Errorf("the free space of pool %q is not known yet", pool)}
}
