package view

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
)

// member is a host with the pools that count on it.
type member struct {
	*hosts.Host
	pools []string
}

// assign returns each host, and gives each pool to at most one of them.
func assign(all []*hosts.Host, pools []hosts.Pool) (members []member) {
	find := func(h *hosts.Host) int { return slices.IndexFunc(members, func(m member) bool { return m.Is(h) }) }
	for _, h := range all {
		members = append(members, member{Host: h})
	}
	for _, p := range pools {
		if h := hostWithPool(all, p); h != nil {
			if i := find(h); i >= 0 {
				members[i].pools = append(members[i].pools, p.Name)
			}
		}
	}
	return members
}

// hostWithPool returns the host that serves a pool, or else one that has imported it but cannot serve it. It
// returns nil for a conflict.
func hostWithPool(all []*hosts.Host, p hosts.Pool) *hosts.Host {
	if p.Host != nil || p.IsConflict {
		return p.Host
	}
	isImpaired := func(r directory.Report) bool {
		return r.Pool == p.Name && r.State != directory.Exported && !r.State.Healthy()
	}
	for _, h := range all {
		// The directory omits a pool that its host could not open.
		if slices.Contains(p.Hosts, h.Server) && (len(p.Hosts) == 1 || slices.ContainsFunc(h.Reports, isImpaired)) {
			return h
		}
	}
	return nil
}

// locate returns the status of a pool in the terms of the nodes.
func locate(all []*hosts.Host, p hosts.Pool) directory.Status {
	switch {
	case p.Host != nil:
		return directory.Located
	case p.IsConflict:
		return directory.Conflict
	case slices.ContainsFunc(all, func(h *hosts.Host) bool { return h.Err != nil && slices.Contains(p.Hosts, h.Server) }):
		return directory.Unknown
	}
	return directory.Nowhere
}

// explain adds the host to an error.
func (m member) explain(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("host %s: %w", m.Name, err)
}

// callAll calls all members concurrently. The results have the order of the members.
func callAll[T any](ctx context.Context, members []member, timeout time.Duration, call func(context.Context, member) (T, error)) ([]T, []error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	results, errs := make([]T, len(members)), make([]error, len(members))
	var all sync.WaitGroup
	for i, m := range members {
		all.Go(func() { results[i], errs[i] = call(ctx, m) })
	}
	all.Wait()
	return results, errs
}
