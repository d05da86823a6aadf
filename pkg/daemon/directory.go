package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/diagnose/check"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/directory/server"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// reportInterval is how often the directory reads the state of the pools.
	reportInterval = 250 * time.Millisecond
	// hostIDLife is how long a hostid is cached. An administrator can run zgenhostid at any time, but reading its two
	// files would take half of each report's time.
	hostIDLife = 5 * time.Second
	// ackInterval is how often a drain checks whether the nodes have acknowledged it.
	ackInterval = 20 * time.Millisecond
	// reconnectTime is how long a node may need to subscribe to a directory that has just started.
	reconnectTime = 5 * time.Second
)

// hostDirectory runs this storage host's directory, the service that reports the state and
// addresses of the host's pools to the nodes.
type hostDirectory struct {
	server    *server.Server
	listener  net.Listener
	tlsSource *certs.Source
	volumes   *controller.Service
	host      string
	config    config.Config
	late      lateAddresses
	log       logrus.FieldLogger

	// mu serializes the calls of publish, so that older reports cannot overwrite newer ones.
	mu      sync.Mutex
	reports []directory.Report
	// hostID was read at hostIDRead.
	hostID     string
	hostIDRead time.Time
	// leaving counts the running calls of Objections by pool.
	leaving map[string]int
}

// listenDirectory opens the port of the directory. It returns nil without a list of hosts.
func listenDirectory(c config.Config, volumes *controller.Service, tlsSource *certs.Source, log *logrus.Logger) (*hostDirectory, error) {
	if !c.HasMovablePools() {
		return nil, nil
	}
	host, err := os.Hostname()
	if err != nil {
		return nil, err
	}
	d := &hostDirectory{server: server.New(log), tlsSource: tlsSource, volumes: volumes, host: host, config: c, log: log, leaving: map[string]int{}}
	d.server.VisibleZpools, d.server.HasEnded = d.visibleZpools, volumes.Publisher().HasEnded
	if d.late, err = newLateAddresses(c, check.InterfaceAddresses); err != nil {
		return nil, err
	}
	if d.listener, err = net.Listen("tcp", c.Directory.Address); err != nil {
		return nil, fmt.Errorf("cannot serve the directory: %w", err)
	}
	return d, nil
}

// run serves the directory and keeps it current until ctx ends.
func (d *hostDirectory) run(ctx context.Context) error {
	var feed sync.WaitGroup
	defer feed.Wait()
	feed.Go(func() {
		var once op.LogOnce
		op.Every(ctx, reportInterval, func() bool {
			if err := d.publish(ctx); once.IsNewError("publish", err) {
				d.log.WithError(err).Error("cannot update the directory")
			}
			return true
		})
	})
	d.log.WithField("address", d.listener.Addr().String()).Info("serving the directory")
	err := d.server.Serve(ctx, d.listener, d.tlsSource.Server())
	if err != nil {
		d.log.WithError(err).Error("the directory stopped; nodes keep the last addresses")
	}
	return err
}

func (d *hostDirectory) publish(ctx context.Context) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	identity := map[string]map[string]string{}
	for _, p := range d.config.Pools {
		identity[p.Name] = d.config.Identity(p, d.volumes.Publisher().MasterKey()) // a key from a Secret is not known at startup
		addKeyIDs(identity[p.Name], d.volumes.Keys().KMSStatus())
	}
	if d.hostID == "" || time.Since(d.hostIDRead) > hostIDLife {
		d.hostID, d.hostIDRead = directory.HostID(os.DirFS("/")), time.Now()
	}
	d.reports = d.volumes.Mover().Reports(ctx)
	for i, r := range d.reports {
		d.reports[i].Host, d.reports[i].HostID, d.reports[i].Identity = d.host, d.hostID, identity[r.Pool]
		d.reports[i].IsLeaving, d.reports[i].RouterPort = d.leaving[r.Pool] > 0, d.config.Routing.Port
	}
	return errors.Join(d.late.narrow(d.reports), d.server.Publish(d.reports))
}

func (d *hostDirectory) visibleZpools() []string {
	guids, err := directory.VisibleZpools(os.DirFS("/"))
	if err != nil {
		d.log.WithError(err).Warn("cannot list the ZFS pools that this host can import")
	}
	return guids
}

// addKeyIDs adds the current key ID of each KMS to a host's identity. A KMS that has never answered
// is omitted, so that its outage does not look like a different key.
func addKeyIDs(identity map[string]string, plugins []kms.Status) {
	for _, k := range plugins {
		if k.KeyID != "" {
			// Hosts of different versions compare this name, so its spelling must not change.
			identity["the key id of KMS "+k.Name] = k.KeyID
		}
	}
}

// answer returns the published reports and the subscribers.
func (d *hostDirectory) answer() directory.Answer {
	d.mu.Lock()
	defer d.mu.Unlock()
	return directory.Answer{Reports: d.reports, Subscribers: d.server.Subscribers()}
}

// followers returns the subscribers of a pool other than routers. A router carries no I/O, so a move does not wait for it.
func (d *hostDirectory) followers(pool string) []directory.Subscriber {
	return slices.DeleteFunc(d.server.Subscribers(), func(s directory.Subscriber) bool {
		return strings.HasPrefix(s.Node, directory.RouterPrefix) || slices.Contains(s.Ignored, pool)
	})
}

// Missing implements controller.Followers.
func (d *hostDirectory) Missing(ctx context.Context, pool string, nodes []string) (missing []string) {
	op.Every(ctx, ackInterval, func() bool {
		missing = unsubscribed(d.followers(pool), nodes)
		return len(missing) > 0
	})
	return missing
}

// Await implements controller.Followers.
func (d *hostDirectory) Await(ctx context.Context, pool string, nodes []string) error {
	if err := d.publish(ctx); err != nil {
		return err
	}
	var late []string
	op.Every(ctx, ackInterval, func() bool {
		late = laggards(d.followers(pool), pool, nodes)
		return len(late) > 0
	})
	if len(late) > 0 {
		return fmt.Errorf("these nodes did not acknowledge the drain in time: %s", volume.ShortList(late))
	}
	return nil
}

// Subscribers implements served.Directory.
func (d *hostDirectory) Subscribers(pool string) (nodes []string) {
	for _, s := range d.followers(pool) {
		nodes = append(nodes, s.Node)
	}
	return nodes
}

// Objections implements served.Directory.
func (d *hostDirectory) Objections(ctx context.Context, pool string, nodes []string) (list []string) {
	count := func(n int) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.leaving[pool] += n
	}
	count(1)
	defer count(-1)
	if err := d.publish(ctx); err != nil {
		return []string{err.Error()}
	}
	began := time.Now()
	op.Every(ctx, ackInterval, func() bool {
		subscribers := d.followers(pool)
		list = laggards(subscribers, pool, nodes)
		isUndecided := func(s directory.Subscriber) bool { return slices.Contains(s.Pending, pool) && s.Error == "" }
		return slices.ContainsFunc(subscribers, isUndecided) || len(list) > 0 && time.Since(began) < reconnectTime
	})
	for i := range list {
		list[i] = "a node cannot follow the pool: " + list[i]
	}
	return list
}

func unsubscribed(subscribers []directory.Subscriber, nodes []string) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(node string) bool {
		return slices.ContainsFunc(subscribers, func(s directory.Subscriber) bool { return s.Node == node && !s.LastACK.IsZero() })
	})
}

// laggards lists the nodes that a drain must still wait for. These are the subscribers that
// have not acknowledged the state of the pool, and the given nodes that are not subscribed. A
// node without a subscription would not pause its I/O.
func laggards(subscribers []directory.Subscriber, pool string, nodes []string) []string {
	var late []string
	for _, s := range subscribers {
		switch {
		case !slices.Contains(s.Pending, pool):
		case s.Error != "":
			late = append(late, s.Node+" ("+s.Error+")")
		default:
			late = append(late, s.Node)
		}
	}
	for _, node := range unsubscribed(subscribers, nodes) {
		late = append(late, node+" (not subscribed)")
	}
	return late
}

// readyOrStandby returns the readiness check for monitoring. It is like ready, but also passes
// on a standby host, which is a host whose pools are all on other hosts.
func readyOrStandby(volumes *controller.Service, ready func() error) func() error {
	return func() error {
		if volumes != nil && volumes.Mover().Standby() {
			return nil
		}
		return ready()
	}
}
