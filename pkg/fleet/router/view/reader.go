package view

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/meter"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/monitoring"
	"github.com/tarn-csi/tarn/pkg/status"
)

// Reader reads the current state of all hosts.
type Reader struct {
	set *hosts.Set
	// Tests shorten timeout.
	timeout time.Duration
}

// NewReader returns a reader for the hosts of a set.
func NewReader(set *hosts.Set) *Reader { return &Reader{set: set, timeout: answerTimeout} }

// sample is the result of one call of getStatus on each host. Its lists have the order of fleet.Hosts.
type sample struct {
	fleet    status.Fleet
	members  []member
	findings [][]kube.Finding
	metrics  []monitoring.Families
}

func (r *Reader) read(ctx context.Context, isLeader bool, volumeMetricsLimit int) sample {
	all, pools := r.set.Hosts(), r.set.Pools()
	result := sample{members: assign(all, pools)}
	share := (volumeMetricsLimit + len(result.members) - 1) / len(result.members)
	answers, errs := callAll(ctx, result.members, r.timeout, func(ctx context.Context, m member) (hostStatus, error) {
		return getStatus.Call(ctx, m, statusRequest{Pools: m.pools, IsLeader: isLeader, Server: m.Server, VolumeMetricsLimit: share})
	})
	for i, m := range result.members {
		a := answers[i]
		result.findings, result.metrics = append(result.findings, a.Findings), append(result.metrics, a.Metrics)
		result.fleet.Hosts = append(result.fleet.Hosts, status.FleetHost{
			Server: m.Server, Name: m.Name, Err: errs[i], Summary: a.Summary,
		})
	}
	for _, p := range pools {
		result.fleet.Pools = append(result.fleet.Pools, status.FleetPool{Name: p.Name, Status: locate(all, p), Err: p.Err, KeyErr: p.KeyErr})
	}
	result.fleet.Time, result.fleet.IsLeader = time.Now(), isLeader
	return result
}

// Fleet returns the summaries of all hosts.
func (r *Reader) Fleet(ctx context.Context) status.Fleet { return r.read(ctx, false, 0).fleet }

// serving returns the members with the pools that they serve. The error names the other pools.
func (r *Reader) serving() (members []member, err error) {
	var served []hosts.Pool
	for _, p := range r.set.Pools() {
		if err = errors.Join(err, p.Err); p.Err == nil {
			served = append(served, p)
		}
	}
	return slices.DeleteFunc(assign(r.set.Hosts(), served), func(m member) bool { return len(m.pools) == 0 }), err
}

// Inventory returns the volumes of all pools that can be read, sorted by ID. The error names the other
// pools and their hosts.
func (r *Reader) Inventory(ctx context.Context) ([]report.Entry, error) {
	members, unserved := r.serving()
	list, err := r.inventory(ctx, members)
	return list, errors.Join(unserved, err)
}

// PoolInventory is like Inventory for one located pool.
func (r *Reader) PoolInventory(ctx context.Context, p hosts.Pool) ([]report.Entry, error) {
	return r.inventory(ctx, []member{{p.Host, []string{p.Name}}})
}

func (r *Reader) inventory(ctx context.Context, members []member) ([]report.Entry, error) {
	lists, errs := callAll(ctx, members, listTimeout+r.timeout, func(ctx context.Context, m member) ([]report.Entry, error) {
		// Only a host that answers gets the time of a listing.
		short, cancel := context.WithTimeout(ctx, r.timeout)
		defer cancel()
		if _, err := getStatus.Call(short, m, statusRequest{}); err != nil {
			return nil, m.explain(err)
		}
		found, err := listVolumes.Call(ctx, m, m.pools)
		return found.Volumes, m.explain(cmp.Or(err, report.TextError(found.Err)))
	})
	list := slices.Concat(lists...)
	if list == nil {
		list = []report.Entry{}
	}
	slices.SortFunc(list, func(a, b report.Entry) int { return strings.Compare(a.ID, b.ID) })
	return list, errors.Join(errs...)
}

// Rates is like meter.Meter.Rates for all hosts. It lasts at least period, even if no host answers.
func (r *Reader) Rates(ctx context.Context, period time.Duration) (report.Usage, error) {
	minimum, cancel := context.WithTimeout(ctx, period)
	defer cancel()
	members, unserved := r.serving()
	answers, errs := callAll(ctx, members, period+r.timeout, func(ctx context.Context, m member) (usage, error) {
		u, err := measure.Call(ctx, m, usageRequest{m.pools, period})
		if u.IsListing {
			err = fmt.Errorf("a pool is %w", meter.ErrListing)
		}
		return u, m.explain(cmp.Or(err, report.TextError(u.Err)))
	})
	<-minimum.Done()
	all := report.Usage{Time: time.Now(), Seconds: period.Seconds(), Volumes: []report.VolumeUsage{}, Err: errors.Join(append(errs, unserved)...)}
	for _, u := range answers {
		for _, v := range u.Volumes {
			v.Totals = v.Counters
			all.Volumes = append(all.Volumes, v.VolumeUsage)
		}
	}
	return all, ctx.Err()
}
