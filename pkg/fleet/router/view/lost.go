package view

import (
	"context"
	"slices"

	"github.com/tarn-csi/tarn/pkg/fleet/link"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
)

const findLost link.Method[lostRequest, map[string]bool] = "FindLost"

type lostRequest struct {
	Pool string
	IDs  []string
}

// HandleLost lets routers call lost.Host.Find.
func HandleLost(on *link.Server, find func(ctx context.Context, pool string, ids []string) (map[string]bool, error)) {
	findLost.Handle(on, func(ctx context.Context, r lostRequest) (map[string]bool, error) { return find(ctx, r.Pool, r.IDs) })
}

// FindLost implements lost.Watcher.Find. Only the one host that serves a pool can answer for it.
func (r *Reader) FindLost(ctx context.Context, pool string, ids []string) (map[string]bool, error) {
	pools := r.set.Pools()
	i := slices.IndexFunc(pools, func(p hosts.Pool) bool { return p.Name == pool && p.Err == nil })
	if i < 0 {
		return nil, nil
	}
	m := member{Host: pools[i].Host}
	found, err := findLost.Call(ctx, m, lostRequest{pool, ids})
	return found, m.explain(err)
}
