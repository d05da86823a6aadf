package daemon

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/sirupsen/logrus"
	"golang.org/x/sync/errgroup"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/daemon/assemble"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/directory/subscriber"
	"github.com/tarn-csi/tarn/pkg/node"
	"github.com/tarn-csi/tarn/pkg/node/follow"
	"github.com/tarn-csi/tarn/pkg/node/reconnect"
	"github.com/tarn-csi/tarn/pkg/node/subscribe"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// following keeps a node's volumes connected when their pool moves to another storage host.
type following struct {
	nodeName string
	servers  []string
	table    *follow.Table
	// onDemand is nil if the node always subscribes to all servers.
	onDemand *subscribe.Pools
	loops    []assemble.Loop
	log      logrus.FieldLogger
}

// newFollowing sets up the follower of each protocol, and adds it to n. It returns nil
// if the node has never used a directory. If the node used one that is no longer configured,
// staged volumes keep their last addresses, and new volumes connect directly to their host.
func newFollowing(c config.Config, n *node.Config) *following {
	f := &following{nodeName: n.NodeID.Name, servers: c.Directory.Followed(), log: n.Log}
	path := filepath.Join(c.StateDir, "locations.json")
	if _, err := os.Stat(path); err != nil && len(f.servers) == 0 {
		return nil
	}
	followers := map[string]attach.Follower{}
	for _, protocol := range slices.Sorted(maps.Keys(n.Attachers)) {
		follower, loop := assemble.Follower(protocol, c, n)
		followers[protocol], f.loops = follower, append(f.loops, loop)
	}
	f.table = follow.Open(path, followers, f.log)
	n.Generations = f.table.Generations
	if len(c.Directory.Servers) > 0 {
		n.Directory = f.table
	} else if len(f.servers) > 0 {
		f.onDemand = subscribe.New(c.Directory.Pools, f.table, f.log)
		n.Directory = f.onDemand
	}
	return f
}

// start subscribes to the directories. The work ends with ctx.
func (f *following) start(ctx context.Context, work *errgroup.Group, n *node.Service, tlsSource *certs.Source, mon *monitor) {
	if f == nil {
		return
	}
	for _, loop := range f.loops {
		work.Go(func() error { return loop(ctx, n.Staged()) })
	}
	if len(f.servers) == 0 {
		return
	}
	f.table.IsStaged = n.IsStaged
	all := subscriber.Options{Servers: f.servers, TLS: tlsSource.Client, Node: f.nodeName, Log: f.log}
	if f.onDemand == nil {
		mon.sources.Locations = f.table.Locations
		work.Go(func() error { f.follow(ctx, n, follow.AllPools, all, func() {}); return nil })
		return
	}
	mon.sources.Locations = f.onDemand.Locations
	work.Go(func() error {
		f.onDemand.Run(ctx, n.Staged().Stages, func(ctx context.Context, pool string, hosts []string, updated func()) {
			options := all
			options.Servers, options.Log = hosts, f.log.WithField("pool", pool)
			for _, protocol := range volume.Protocols() {
				options.Names = append(options.Names, directory.Key{Pool: pool, Protocol: protocol}.Name())
			}
			f.follow(ctx, n, follow.Scope(pool), options, updated)
		})
		return nil
	})
}

// follow runs one subscription until ctx ends. It calls updated after each update of the table.
func (f *following) follow(ctx context.Context, n *node.Service, scope follow.Scope, options subscriber.Options, updated func()) {
	waker := reconnect.New(n.Staged().ContactNFS, f.log)
	defer waker.Wait()
	subscriber.Follow(ctx, options, func(update context.Context, answers []directory.Answer) error {
		err := f.table.Apply(update, scope, answers)
		updated()
		locations := scope.Of(f.table.Locations())
		waker.Update(ctx, locations)
		err = errors.Join(err, n.Staged().SeverOutdated(update, scope.Has))
		// The client sends an error to the directory as a rejection (an xDS NACK). This stops a
		// drain before it disconnects a volume that cannot follow its pool.
		for _, pool := range movingPools(locations) {
			err = errors.Join(err, directory.PoolError(pool, n.CheckMovable(update, pool)))
		}
		return err
	})
}

// movingPools returns the pools that no host serves, and those that are about to migrate.
func movingPools(locations directory.Locations) []string {
	var pools []string
	for key, location := range locations {
		if (location.Status == directory.Nowhere || location.Report.IsLeaving) && !slices.Contains(pools, key.Pool) {
			pools = append(pools, key.Pool)
		}
	}
	slices.Sort(pools)
	return pools
}
