package router

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/fleet/link"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
	"github.com/tarn-csi/tarn/pkg/protect/rebind/source"
)

const (
	askMethod     link.Method[source.Query, source.Answer] = "FindEarlierVolumes"
	recoverMethod link.Method[source.Recovery, string]     = "RecoverVolume"
	// backupsMethod has its own limit of calls, so that a hung repository delays no claim whose data is in a pool.
	backupsMethod link.Method[source.Query, source.Answer] = "FindEarlierBackups"
)

// HandleSource lets routers call a storage host's part of a rebind.
func HandleSource(on *link.Server, h *source.Host) {
	askMethod.Handle(on, h.Ask)
	backupsMethod.Handle(on, h.Ask)
	recoverMethod.Handle(on, h.Recover)
}

// Sources passes the calls of a rebind to the hosts of the pools.
type Sources struct{ Hosts *hosts.Set }

// Pools returns the names of all listed pools, even of those that no host serves.
func (s Sources) Pools() (names []string) {
	for _, p := range s.Hosts.Pools() {
		names = append(names, p.Name)
	}
	return names
}

// Ask calls source.Host.Ask.
func (s Sources) Ask(ctx context.Context, q source.Query) (source.Answer, error) {
	method := askMethod
	if q.Search == source.Backups {
		method = backupsMethod
	}
	return method.Call(ctx, route{s.Hosts, q.Pool}, q)
}

// Recover calls source.Host.Recover.
func (s Sources) Recover(ctx context.Context, r source.Recovery) (string, error) {
	return recoverMethod.Call(ctx, route{s.Hosts, r.Candidate.ID().Pool}, r)
}
