// Package replica copies pools to other storage hosts, and decides which copy is active.
//
// Each parent dataset stores its role. At most one copy of a generation is active, because a migration
// demotes the old copy on disk before it activates the new one. A promotion starts a new generation, and
// a host demotes its copy when it learns of that. There is no election: only commands activate a copy.
//
// The packages send and receive copy the data, shed frees the space of their snapshots, and peer connects the hosts.
package replica

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sync/semaphore"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/peer"
	"github.com/tarn-csi/tarn/pkg/protect/replica/receive"
	"github.com/tarn-csi/tarn/pkg/protect/replica/send"
	"github.com/tarn-csi/tarn/pkg/protect/replica/shed"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// ZFS is the part of zfs.Client that replication needs.
type ZFS interface {
	send.ZFS
	receive.ZFS
	shed.ZFS
	PoolProperty(ctx context.Context, dataset, property string) (string, error)
	Mounts(ctx context.Context) (map[string]string, error)
}

// Keys is the part of keyring.Keyring that replication needs.
type Keys interface {
	receive.Keys
	Share(ctx context.Context, id string) (release func(), err error)
}

// Served is a pool as the controller and the nodes use it. Package served implements it.
type Served interface {
	// ImportID changes with each import of the ZFS pool. It is empty without that pool. The error means that
	// commands would hang, or that another process manages the pool.
	ImportID(ctx context.Context) (string, error)
	// Identity returns the settings that must be equal on all hosts.
	Identity() map[string]string
	// WithMarkLock calls write while the controller cannot mark the parent dataset as its own.
	WithMarkLock(ctx context.Context, write func(context.Context) error) error
	// SetRole makes the controller and the directory follow a role.
	SetRole(record.Role)
	// StoreFilesystemID stores the ID in the file handles of a published volume.
	StoreFilesystemID(ctx context.Context, component string) error
	// PinSnapshots keeps scheduled snapshots from expiring, until its next call.
	PinSnapshots(names []string)
	// TakeSnapshots gives each dataset a snapshot with a short name, if the pool has room for it. It returns the failures
	// by full name.
	TakeSnapshots(ctx context.Context, z room.Snapshotter, why room.Purpose, datasets []zfs.Dataset, name string) (map[string]error, error)
	// WithRoom calls write, which takes about the given bytes, or an unknown number for zero. It refuses or stops write
	// with fault.Exhausted before the volumes that this host serves run out of space.
	WithRoom(ctx context.Context, bytes int64, write func(context.Context) error) error
	// Pressure lets the trash evict, and returns the space that the pool still lacks.
	Pressure(ctx context.Context) (room.Pressure, error)
	// WhileDrained calls fn while the nodes hold their I/O and nothing is exported.
	WhileDrained(ctx context.Context, progress func(string), fn func(context.Context) error) error
	// Withdraw removes the exports and mounts of a standby.
	Withdraw(ctx context.Context) error
	// CheckReady returns an error if this host could not export the volumes.
	CheckReady(ctx context.Context, volumes []*record.Volume) error
	// PasswordDigest returns a hash of the credentials that this host has stored for a publication with chap: secrets, or "".
	PasswordDigest(uuid, node string) (string, error)
	// AwaitServed waits until the directory announces the pool.
	AwaitServed(ctx context.Context) error
	// Subscribers returns the nodes that follow this host's directory.
	Subscribers() []string
	// Objections returns the reasons why the nodes could not follow the pool to another host.
	Objections(ctx context.Context, nodes []string) []string
	// Announce waits until the nodes have acknowledged the pool's state.
	Announce(ctx context.Context) error
}

// Config holds the settings and dependencies that all pools share.
type Config struct {
	Driver  string
	ZFS     ZFS
	Keys    Keys
	Devices receive.Devices
	// Hosts are the other hosts that may send and receive pools.
	Hosts []netip.AddrPort
	// Connect returns the client for one of the Hosts.
	Connect func(netip.AddrPort) peer.Client
	// BytesPerSecond limits the sum of all streams that this host sends. Zero means no limit.
	BytesPerSecond int64
	// Silence is the time without a call of the active host that a promotion waits for. Use DefaultSilence.
	Silence time.Duration
	Pools   []PoolConfig
	Log     logrus.FieldLogger
}

// PoolConfig describes one pool.
type PoolConfig struct {
	record.Layout
	Served Served
	// Standby is the host that gets a round every Interval. It can be the zero value.
	Standby  netip.AddrPort
	Interval time.Duration
	// IsStandbyHost is true if the configuration names this host for the standby. While this host is active, the
	// previous active host gets the rounds.
	IsStandbyHost bool
}

// Service holds the pools of one host.
type Service struct{ pools []*Pool }

// New returns a service. It does not access the pools.
func New(cfg Config) *Service {
	s, limiter := &Service{}, send.NewLimiter(cfg.BytesPerSecond)
	for _, c := range cfg.Pools {
		s.pools = append(s.pools, &Pool{
			PoolConfig: c, cfg: cfg, log: cfg.Log.WithField("pool", c.Name),
			sender: send.Sender{
				ZFS: cfg.ZFS, Parent: c.Parent, TakeSnapshots: c.Served.TakeSnapshots, Purpose: room.ForStandby,
				StoreFilesystemID: c.Served.StoreFilesystemID, ShareKey: cfg.Keys.Share,
				PinSnapshots: c.Served.PinSnapshots, Limiter: limiter, Restarts: new(send.Restarts), HasOneReceiver: len(cfg.Hosts) == 1,
			},
			sending: semaphore.NewWeighted(1), changing: semaphore.NewWeighted(exclusive), isUrgent: make(chan struct{}, 1),
			status: report.Replica{Pool: c.Name, Role: report.RoleAbsent}, callers: callers{started: time.Now()},
		})
	}
	return s
}

// Pool returns the pool with the given name.
func (s *Service) Pool(name string) (*Pool, error) {
	var names []string
	for _, p := range s.pools {
		if p.Name == name {
			return p, nil
		}
		names = append(names, p.Name)
	}
	return nil, fault.New(fault.NotFound, "no pool %q is configured: add it to pools, or use one of %s", volume.Printable(name), strings.Join(names, ", "))
}

// Status returns the last known state of each pool. It runs no command.
func (s *Service) Status() (list []report.Replica) {
	for _, p := range s.pools {
		list = append(list, p.Status())
	}
	return list
}

// Hurry replicates a pool to its standby now, or right after the round that is in progress. It does not wait for that.
// It returns the standby's address, or "" if the pool has no standby or is not active on this host.
func (s *Service) Hurry(pool string) string {
	for _, p := range s.pools {
		if status := p.Status(); p.Name == pool && status.Role == report.RoleActive {
			select {
			case p.isUrgent <- struct{}{}:
			default:
			}
			return status.Host
		}
	}
	return ""
}

// Measure calls Pool.Measure for each pool.
func (s *Service) Measure(ctx context.Context) (err error) {
	for _, p := range s.pools {
		err = errors.Join(err, p.Measure(ctx))
	}
	return err
}

// Run keeps the standing copies current, and watches for promotions and full pools, until ctx ends. It calls started once
// each pool has been compared with the other hosts, or after startTimeout. Serve no pool before that.
func (s *Service) Run(ctx context.Context, started func()) {
	var loops, checks sync.WaitGroup
	defer loops.Wait()
	for _, p := range s.pools {
		checks.Add(1)
		checked := sync.OnceFunc(checks.Done)
		defer time.AfterFunc(startTimeout, checked).Stop()
		loops.Go(func() { p.watch(ctx, checked) })
	}
	checks.Wait()
	started()
	for _, p := range s.pools {
		loops.Go(func() { p.watchSpace(ctx) })
		if p.Standby.IsValid() || p.IsStandbyHost {
			loops.Go(func() { p.keepStandby(ctx) })
		}
	}
}
