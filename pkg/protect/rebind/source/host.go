// Package source is the storage host's part of a rebind. It adds the standbys and the backups to the volumes
// that package reassign finds in the pools.
package source

import (
	"cmp"
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/sync/singleflight"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/replica"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Search selects what a Query reads.
type Search string

// The kinds of searches. The methods of reassign.Registry explain the first five.
const (
	Peek           Search = "peek"
	Find           Search = "find"
	FindThoroughly Search = "find-thoroughly"
	List           Search = "list"
	Hold           Search = "hold"
	Backups        Search = "backups"
)

// Query requests candidates from the host of a pool. The only allowed change to it and the next two types is a new optional field.
type Query struct {
	Search Search       `json:"search"`
	Pool   string       `json:"pool"`
	Owner  volume.Owner `json:"owner"`
	// Target is the backup target of the claim, or empty. All targets are searched.
	Target string `json:"target,omitempty"`
	// Cluster is the ID of the caller's cluster, in a search for Backups.
	Cluster string `json:"cluster,omitempty"`
	// WithExpired adds the expired volumes to Find and FindThoroughly.
	WithExpired bool `json:"withExpired,omitempty"`
	// WithUnsaved adds the chosen volumes without a backup to Backups.
	WithUnsaved bool `json:"withUnsaved,omitempty"`
	// AcceptsRecent lets Backups use a reading of the targets from the last minutes.
	AcceptsRecent bool `json:"acceptsRecent,omitempty"`
	// Holding applies to Find, FindThoroughly and Hold.
	Holding reassign.Holding `json:"holding,omitempty"`
}

// Answer is a definite result.
type Answer struct {
	Candidates []reassign.Candidate `json:"candidates"`
	// Others has the backups of other installations, and data without a receipt.
	Others []reassign.Candidate `json:"others,omitempty"`
	// HasTarget is true if the host has the target of the query.
	HasTarget bool `json:"hasTarget,omitempty"`
}

// Recovery holds the arguments of reassign.Registry.Recover.
type Recovery struct {
	Candidate reassign.Candidate `json:"candidate"`
	Cluster   string             `json:"cluster"`
}

// Config holds the dependencies of a Host.
type Config struct {
	Volumes *controller.Service
	Backups Targets
	// Replicas is nil if replication is off.
	Replicas *replica.Service
	// Patience is how long a call waits for a repository or a standby. A search or restore continues afterwards.
	Patience time.Duration
}

// DefaultPatience lets a claim show the cause of its wait before csi-provisioner's call times out.
const DefaultPatience = 20 * time.Second

// Host answers the queries and carries out the orders for the pools of this host.
type Host struct {
	cfg                Config
	registry           *reassign.Registry
	searches, restores *tasks
	// loads lets the claims that arrive together share one reading of a target.
	loads singleflight.Group
	// recent has a *catalog.Catalog by target, for AcceptsRecent.
	recent sync.Map
	slots  *semaphore.Weighted
}

// New returns a host whose background work ends with ctx.
func New(ctx context.Context, cfg Config) *Host {
	return &Host{
		cfg: cfg, registry: cfg.Volumes.Registry(), slots: semaphore.NewWeighted(maxRestores),
		searches: &tasks{background: ctx, patience: cfg.Patience, byKey: map[string]*task{}, keepsLate: true},
		restores: &tasks{background: ctx, patience: cfg.Patience, byKey: map[string]*task{}},
	}
}

// Wait returns when the context of New and all background work have ended.
func (h *Host) Wait() {
	h.searches.wait()
	h.restores.wait()
}

// Pools returns the names of the configured pools.
func (h *Host) Pools() []string { return h.cfg.Volumes.Pools().Names() }

// Ask returns an error unless the answer is complete.
func (h *Host) Ask(ctx context.Context, q Query) (a Answer, err error) {
	switch q.Search {
	case Peek:
		a.Candidates, err = h.registry.Peek(ctx, q.Pool, q.Owner)
	case List:
		if a.Candidates, err = h.registry.List(ctx, q.Pool); err == nil && len(a.Candidates) == 0 {
			err = h.checkStandby(ctx, q.Pool)
		}
	case Find, FindThoroughly:
		if a.Candidates, err = h.registry.Find(ctx, q.Pool, q.Owner, q.Search == FindThoroughly, q.Holding); err == nil && q.Search == FindThoroughly {
			err = h.checkStandby(ctx, q.Pool)
		}
		if err == nil && q.WithExpired {
			a.Candidates, err = h.registry.WithExpired(ctx, q.Pool, q.Owner, a.Candidates)
		}
	case Hold:
		err = h.registry.Hold(ctx, q.Pool, q.Owner, cmp.Or(q.Holding, reassign.HoldAll))
	case Backups:
		return h.findBackups(ctx, q)
	default:
		err = fault.New(fault.Unavailable, "the search %q is unknown: upgrade Tarn on the host", q.Search)
	}
	return a, err
}

func (h *Host) checkStandby(ctx context.Context, name string) error {
	if h.cfg.Replicas == nil {
		return nil
	}
	p, err := h.cfg.Replicas.Pool(name)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, h.cfg.Patience)
	defer cancel()
	return p.CheckComplete(ctx)
}

// Recover calls reassign.Registry.Recover.
func (h *Host) Recover(ctx context.Context, r Recovery) (string, error) {
	return h.registry.Recover(ctx, r.Candidate, r.Cluster)
}

// Create carries out an order. A backup first becomes a volume of its own, so a restore outlives its request.
func (h *Host) Create(ctx context.Context, req provision.CreateRequest, order reassign.Order) (volume.Volume, error) {
	if order.Take != nil && order.Take.Place == record.InBackup {
		restored, err := h.restore(ctx, req, order)
		if err != nil {
			return volume.Volume{}, err
		}
		order.Take = &restored
	} else if c := order.Take; c != nil && c.Place == record.InPool && c.Restored.IsUnused {
		isIntact, err := h.cfg.Backups.IsIntact(ctx, c.ID())
		if err != nil {
			return volume.Volume{}, fault.Pending(err)
		}
		order.IsWritten = !isIntact
	}
	return h.registry.Create(ctx, req, order)
}
