package app

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/sirupsen/logrus"
	"golang.org/x/sync/errgroup"

	"github.com/tarn-csi/tarn/pkg/attach"
	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/directory/client"
	"github.com/tarn-csi/tarn/pkg/node"
	"github.com/tarn-csi/tarn/pkg/node/follow"
	"github.com/tarn-csi/tarn/pkg/node/reconnect"
)

// following keeps a node's volumes connected when their pool moves to another storage host.
type following struct {
	nodeName string
	servers  []string
	table    *follow.Table
	loops    []func(context.Context) error
	log      logrus.FieldLogger
}

// newFollowing sets up the follower of each protocol, and adds it to n. It returns nil
// if the node has never used a directory. If the node used one that is no longer configured,
// staged volumes keep their last addresses, and new volumes connect directly to their host.
func newFollowing(c config.Config, n *node.Config) *following {
	f := &following{nodeName: n.NodeID.Name, servers: c.Directory.Servers, log: n.Log}
	path := filepath.Join(c.StateDir, "locations.json")
	if _, err := os.Stat(path); err != nil && len(f.servers) == 0 {
		return nil
	}
	followers := map[string]attach.Follower{}
	for _, protocol := range slices.Sorted(maps.Keys(n.Attachers)) {
		follower, loop := nodeProtocols[protocol].follower(c, n)
		followers[protocol], f.loops = follower, append(f.loops, loop)
	}
	f.table = follow.Open(path, followers, f.log)
	n.Generations = f.table.Generations
	if len(f.servers) > 0 {
		n.Directory = f.table
	}
	return f
}

// start subscribes to the directories. The work ends with ctx.
func (f *following) start(ctx context.Context, work *errgroup.Group, n *node.Service, tlsFiles *certs.Source, mon *monitor) {
	if f == nil {
		return
	}
	for _, loop := range f.loops {
		work.Go(func() error { return loop(ctx) })
	}
	if len(f.servers) == 0 {
		return
	}
	mon.sources.Locations = f.table.Locations
	f.table.IsStaged = n.IsStaged
	options := client.Options{Servers: f.servers, TLS: tlsFiles.Client, Node: f.nodeName, Log: f.log}
	work.Go(func() error {
		waker := reconnect.New(n.Staged().ContactNFS, f.log)
		defer waker.Wait()
		client.Follow(ctx, options, func(update context.Context, answers []directory.Answer) error {
			err := f.table.Apply(update, answers)
			waker.Update(ctx, f.table.Locations())
			// The client sends an error to the directory as a rejection (an xDS NACK). This stops a
			// drain before it disconnects a volume that cannot follow its pool.
			return errors.Join(err, n.Staged().SeverOutdated(update), n.CheckMovable(update, movingPools(f.table.Locations())))
		})
		return nil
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
	return pools
}
