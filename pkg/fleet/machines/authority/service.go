// Package authority runs on a machine that holds the CA. It issues and renews certificates, invites and
// removes machines, and delivers the roster to the hosts.
package authority

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"
	"google.golang.org/grpc"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/member"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/store"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// deliveryInterval is the time between two deliveries, and joinInterval that between two calls of an invited machine.
	deliveryInterval = 15 * time.Second
	joinInterval     = time.Second
	callTimeout      = 20 * time.Second
)

// Config holds the settings and dependencies of a Service.
type Config struct {
	// Role and Name identify this machine.
	Role, Name string
	Identity   *member.Identity
	// Settings is this machine's config.Config.SharedText, or "" if it follows the settings of another holder.
	Settings string
	// MayCreate lets the service create a CA if none is stored. Otherwise it is idle until one is.
	MayCreate     bool
	CA, MasterKey store.Store
	// NodeKeys is the Secret with the keys that all node pods can read. It can be nil.
	NodeKeys store.Store
	Log      logrus.FieldLogger
	// DialOptions lets a test replace the network.
	DialOptions []grpc.DialOption
}

// ConfigOf returns the Config of a host or router with a list of hosts. The keys are in its files.
func ConfigOf(c config.Config, id *member.Identity, log logrus.FieldLogger) (cfg Config, err error) {
	cfg = Config{Role: c.Role(), Identity: id, CA: store.File(machines.AuthorityFile(c)), MasterKey: store.File(c.MasterKeyFile), Log: log}
	if cfg.Name, err = volume.NodeName(c.HostName); err != nil || !c.Origin.ListsHosts {
		return cfg, err
	}
	cfg.MayCreate = c.Mode == config.Router || c.Hosts[0].ID() == cfg.Name
	cfg.Settings, err = c.SharedText()
	return cfg, err
}

// Service is a holder of the CA. It is safe for concurrent use.
type Service struct {
	cfg    Config
	ledger ledger
	// isAnnounced is true once this process has put cfg.Settings into the roster. It does so only once, because two
	// holders with different settings would otherwise keep overwriting each other.
	isAnnounced atomic.Bool
	problem     atomic.Pointer[error]
	// maintaining serializes maintain.
	maintaining sync.Mutex
	// joining holds the addresses with a running call of tryJoin.
	joining sync.Map
}

// New returns a service. It reads nothing yet.
func New(cfg Config) *Service { return &Service{cfg: cfg, ledger: ledger{store: cfg.CA}} }

// Run keeps the hosts current and completes joins until ctx ends.
func (a *Service) Run(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	all.Go(func() {
		op.Every(ctx, joinInterval, func() bool {
			for _, address := range a.awaited(invitation.isOpen) {
				all.Go(func() { a.tryJoin(ctx, address) })
			}
			return true
		})
	})
	var once op.LogOnce
	for range (retry.Backoff{First: 200 * time.Millisecond, Max: deliveryInterval}).Attempts(ctx) {
		silent, err := a.syncHosts(ctx)
		if a.problem.Store(&err); once.IsNewError("delivery", err) && ctx.Err() == nil {
			a.cfg.Log.WithError(err).Warn("cannot update all machines")
		}
		// These machines can be repeating a join, or waiting with a token that must be refused.
		for _, address := range append(silent, a.awaited(func(i invitation) bool { return i.Role != certs.Host })...) {
			all.Go(func() { a.tryJoin(ctx, address) })
		}
	}
}

// Problem returns the reason why the last delivery left a machine out of date, or nil.
func (a *Service) Problem() error {
	if err := a.problem.Load(); err != nil {
		return *err
	}
	return nil
}

// CheckNotRemoved returns an error if this holder's own name is removed.
func (a *Service) CheckNotRemoved() error {
	if s := a.ledger.last.Load(); s == nil || !s.Roster.IsRemoved(a.cfg.Name) {
		return nil
	}
	return fault.New(fault.Precondition, "machine %[1]s was removed, so all hosts refuse it: start a holder of the CA on another machine, in a cluster with router.nodeNames; only there can you run `tarn machines allow %[1]s`", a.cfg.Name)
}

// syncHosts delivers the roster, and returns the addresses of the hosts outside the cluster that did not take it.
func (a *Service) syncHosts(ctx context.Context) (silent []string, err error) {
	s, err := a.maintain(ctx)
	if errors.Is(err, ErrNotHolder) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	visits, err := a.deliver(ctx, s, false)
	for _, v := range visits {
		if err = errors.Join(err, v.problem()); v.err != nil && !v.host.InCluster {
			silent = append(silent, v.host.Link())
		}
	}
	return silent, cmp.Or(a.CheckNotRemoved(), errors.Join(err, s.checkAllListed()))
}

// maintain creates the CA if necessary, renews certificates, and keeps this machine's own identity current.
func (a *Service) maintain(ctx context.Context) (*state, error) {
	a.maintaining.Lock()
	defer a.maintaining.Unlock()
	id := a.cfg.Identity
	s, err := a.ledger.update(ctx, func(s *state) error {
		if s.CA == nil {
			if !a.cfg.MayCreate || id.CA() != nil {
				return ErrNotHolder
			}
			if err := s.replaceCA(); err != nil {
				return err
			}
		}
		s.Roster.Merge(s.CA.Certificate(), id.Roster().Shared())
		maps.DeleteFunc(s.Invitations, func(_ string, i invitation) bool { return time.Since(i.Expires) > time.Hour })
		if a.cfg.Settings != "" && !a.isAnnounced.Load() {
			return s.put(machines.Record{Settings: a.cfg.Settings})
		}
		return s.renew()
	})
	if err != nil {
		return nil, err
	}
	a.isAnnounced.Store(true)
	if s.Roster.IsRemoved(a.cfg.Name) {
		return s, nil // after a restore of older keys, a delivery can show that the name was allowed again
	}
	own := s.Roster.Machine(a.cfg.Role, a.cfg.Name)
	needsRenewal := machines.Record{Machine: own}.IsSelfIssuedRouter() && id.IsDue()
	if own != nil && own.HoldsCA && !needsRenewal && bytes.Equal(id.CA(), s.CA.Certificate().Raw) && id.Subject() == s.Roster.Subject(a.cfg.Role, a.cfg.Name) {
		return s, id.Merge(s.Roster.Shared())
	}
	err = id.Enroll(func(publicKey []byte) (g machines.Grant, err error) {
		s, err = a.ledger.change(ctx, func(s *state) (err error) {
			m := machines.Machine{Subject: s.Roster.Subject(a.cfg.Role, a.cfg.Name), HoldsCA: true}
			if own != nil {
				m.Token = own.Token // earlier tokens stay withdrawn
			}
			g, err = s.enter(m, publicKey)
			return err
		})
		return g, err
	})
	return s, err
}
