package daemon

import (
	"context"
	"path/filepath"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/directory/subscriber"
	"github.com/tarn-csi/tarn/pkg/fleet/upgraded"
	"github.com/tarn-csi/tarn/pkg/node"
	"github.com/tarn-csi/tarn/pkg/node/ended"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// upgradeInterval is how often a host asks the other hosts for their version while one of them is not known to be upgraded.
const upgradeInterval = 2 * time.Second

// watchEndedPublications lets a node that follows its pools disconnect the disks that it has lost.
func (d *daemon) watchEndedPublications(background context.Context, n *node.Service) {
	if len(d.cfg.Directory.Followed()) == 0 {
		return
	}
	watcher := ended.Watcher{
		Node: n.Staged(), NodeName: n.Name(), Log: d.log,
		Ask: func(ctx context.Context, pool string, accesses []volume.Access) []volume.Access {
			return subscriber.Ended(ctx, subscriber.Options{Servers: d.cfg.Directory.HostsOf(pool), TLS: d.tlsSource.Client, Log: d.log}, accesses)
		},
	}
	d.repeat(background, ended.Interval, "disconnect the disks of ended publications", watcher.Check)
}

// watchUpgrades makes the controller wait with the IDs of publications until the other hosts of its pools know them.
// It must run before the controller serves a call.
func (d *daemon) watchUpgrades(background context.Context) {
	servers := d.cfg.OtherHosts()
	if len(servers) == 0 {
		return
	}
	hosts, err := upgraded.Open(filepath.Join(d.cfg.StateDir, upgraded.File), servers)
	if err != nil {
		d.log.WithError(err).Warn("cannot read which hosts are upgraded; asking them again")
	}
	d.pendingHosts = hosts.Pending
	d.volumes.Publisher().WaitForUpgrade(func() bool { return len(hosts.Pending()) == 0 })
	d.work.Go(func() error {
		var once op.LogOnce
		for {
			answers := subscriber.Query(background, subscriber.Options{Servers: servers, TLS: d.tlsSource.Client})
			if err := hosts.Update(answers); once.IsNewError("update", err) {
				d.log.WithError(err).Warn("cannot record which hosts are upgraded")
			}
			pause := d.cfg.ReconcileInterval
			if len(hosts.Pending()) > 0 {
				pause = upgradeInterval
			}
			if !retry.Sleep(background, pause) {
				return nil
			}
		}
	})
}
