package view

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/meter"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/monitoring"
	"github.com/tarn-csi/tarn/pkg/status"
)

// Source answers the routers on a storage host.
type Source struct {
	// State holds the controller's sources of the status page.
	State     monitoring.Sources
	Inventory func(ctx context.Context, pool string) ([]report.Entry, error)
	Claims    *kube.ClaimQueue
	Relay     *Relay

	digest  kube.Digest
	logOnce op.LogOnce
}

// Handle registers the calls of routers.
func (s *Source) Handle(on *link.Server) {
	getStatus.Handle(on, s.status)
	listVolumes.Handle(on, s.inventory)
	measure.Handle(on, s.usage)
	searchPage.Handle(on, func(ctx context.Context, r searchRequest) (monitoring.Matches, error) {
		return s.stateOf(r.Pools).Search(ctx, r.Search)
	})
	takeClaims.Handle(on, func(_ context.Context, limit int) ([]report.Entry, error) {
		return s.Claims.Take(time.Now(), limit), nil
	})
	settleClaim.Handle(on, func(ctx context.Context, c claim) (struct{}, error) {
		return struct{}{}, s.Claims.Settle(ctx, time.Now(), c.Volume, c.Binding)
	})
}

// stateOf returns the host's state with only the given pools.
func (s *Source) stateOf(pools []string) monitoring.Sources {
	state, last := s.State, s.State.LastReconcile()
	last.Pools = slices.DeleteFunc(slices.Clone(last.Pools), func(p report.Pool) bool { return !slices.Contains(pools, p.Name) })
	last.Lost = slices.DeleteFunc(slices.Clone(last.Lost), func(e report.Entry) bool { return !isIn(pools, e.ID) })
	state.LastReconcile = func() report.Reconcile { return last }
	state.Totals = func(ctx context.Context) report.Usage { return usageOf(pools, s.State.Totals(ctx)) }
	return state
}

// Summarize returns the summary of the host with only the given pools.
func (s *Source) Summarize(pools []string) status.Summary { return s.stateOf(pools).Summarize() }

func isIn(pools []string, volumeID string) bool {
	pool, _, _ := strings.Cut(volumeID, "/")
	return slices.Contains(pools, pool)
}

func usageOf(pools []string, u report.Usage) report.Usage {
	u.Volumes = slices.DeleteFunc(u.Volumes, func(v report.VolumeUsage) bool { return !isIn(pools, v.ID) })
	return u
}

func (s *Source) status(_ context.Context, r statusRequest) (hostStatus, error) {
	state := s.stateOf(r.Pools)
	st := hostStatus{Summary: state.Summarize()}
	if r.IsLeader {
		s.Relay.renew()
		state.VolumeMetricsLimit = r.VolumeMetricsLimit
		st.Findings = s.digest.Findings(state.State().Examine(time.Now()), time.Now())
		var err error
		if st.Metrics, err = state.Gather(r.Server); s.logOnce.IsNewError("metrics", err) {
			state.Log.WithError(err).Warn("cannot gather all metrics for the router")
		}
	}
	return st, nil
}

// inventory lists the pools concurrently, so that a hung pool does not hide the others.
func (s *Source) inventory(ctx context.Context, pools []string) (inventory, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	lists, errs := make([][]report.Entry, len(pools)), make([]error, len(pools))
	var all sync.WaitGroup
	for i, pool := range pools {
		all.Go(func() {
			if lists[i], errs[i] = s.Inventory(ctx, pool); errs[i] != nil {
				errs[i] = fmt.Errorf("cannot list pool %q: %w", pool, errs[i])
			}
		})
	}
	all.Wait()
	return inventory{slices.Concat(lists...), report.ErrorText(errors.Join(errs...))}, nil
}

func (s *Source) usage(ctx context.Context, r usageRequest) (usage, error) {
	// A period begins at the previous call of the meter, which could be an earlier request for the status page.
	if _, err := s.State.Rates(ctx, 0); err != nil {
		return usage{}, err
	}
	u, err := s.State.Rates(ctx, r.Period)
	result := usage{Err: report.ErrorText(u.Err), IsListing: errors.Is(u.Err, meter.ErrListing)}
	for _, v := range usageOf(r.Pools, u).Volumes {
		result.Volumes = append(result.Volumes, volumeUsage{v, v.Totals})
	}
	return result, err
}
