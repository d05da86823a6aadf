// Package rebind gives a new claim the data of the last claim with its namespace and name. It runs beside the
// sidecars, in a controller or a router, and stores nothing. docs/development/rebind.md explains its rules.
package rebind

import (
	"context"
	"maps"
	"strings"
	"sync"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/protect/rebind/source"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Cluster is implemented by kube.Cluster, which documents the methods.
type Cluster interface {
	ID(ctx context.Context) (string, error)
	Claim(ctx context.Context, o volume.Owner) (kube.Claim, error)
	PV(ctx context.Context, name string) (kube.PV, error)
	PVNames(ctx context.Context) (map[string][]string, error)
	RecordEvent(ctx context.Context, claim kube.Claim, reason, message string) error
}

// Claims is implemented by watch.Claims, which documents the methods.
type Claims interface {
	Inherited(ctx context.Context, claim kube.Claim) (string, error)
	Populated(ctx context.Context, temporary kube.Claim) (kube.Reference, error)
	Pending() []kube.Reference
	UserOf(volumeID string) string
}

// Hosts is a source.Host, or a router that calls several.
type Hosts interface {
	Pools() []string
	Ask(ctx context.Context, q source.Query) (source.Answer, error)
	Recover(ctx context.Context, r source.Recovery) (string, error)
}

// Config holds the dependencies of a Binder.
type Config struct {
	Cluster Cluster
	Hosts   Hosts
	// Claims can be nil. A claim then inherits no annotation, and a populated claim gets no warning.
	Claims Claims
	// Events is false if Tarn must create no events.
	Events bool
	Log    logrus.FieldLogger
}

// Binder decides which volume a claim gets.
type Binder struct {
	cfg     Config
	id      *recent[string]
	pvNames *recent[map[string][]string]
	// created has the new claims without rebind, for Run. createdWithBackup has those that also have a backup target.
	created, createdWithBackup chan volume.Owner
}

// New returns a Binder.
func New(cfg Config) *Binder {
	return &Binder{
		cfg: cfg, id: newRecent[string](idLifetime), pvNames: newRecent[map[string][]string](pvNamesLifetime),
		created: make(chan volume.Owner, maxUnwarned), createdWithBackup: make(chan volume.Owner, maxUnwarned),
	}
}

// Run warns new claims without rebind of their earlier data, and holds that of pending claims. It returns when ctx ends.
func (b *Binder) Run(ctx context.Context) {
	var work sync.WaitGroup
	work.Go(func() { b.warnEach(ctx, b.created, b.warnOfVolume) })
	work.Go(func() { b.warnEach(ctx, b.createdWithBackup, b.warnOfBackup) }) // a repository can be slow
	if b.cfg.Claims != nil {
		work.Go(func() { op.Every(ctx, holdInterval, func() bool { b.holdForPending(ctx); return true }) })
	}
	work.Wait()
}

// Send passes a request to its host. mutable replaces the request's mutable parameters.
type Send func(order reassign.Order, mutable map[string]string) error

// Create decides on a request, and calls send unless the claim must wait.
func (b *Binder) Create(ctx context.Context, req provision.CreateRequest, send Send) error {
	o := record.OwnerOf(req.Parameters)
	o.Volume = req.Name
	switch wantsRebind, hasClaim := reassign.WantsRebind(req), o.Claim != "" && o.Namespace != ""; {
	case wantsRebind && hasClaim:
		return b.rebind(ctx, req, o, send)
	case wantsRebind:
		return fault.New(fault.Invalid, "parameter rebind needs the name of a claim: start csi-provisioner with --extra-create-metadata")
	case !hasClaim:
		return send(reassign.Order{}, req.Mutable)
	}
	err := send(b.PlainOrder(ctx), req.Mutable)
	if err == nil && req.Source == (volume.Source{}) {
		b.warnLater(b.created, o)
		if target := class.PolicyChangeOf(req.Parameters, req.Mutable)[class.ParamBackup]; target != "" && target != class.PolicyOff {
			b.warnLater(b.createdWithBackup, o)
		}
	}
	return err
}

func (b *Binder) rebind(ctx context.Context, req provision.CreateRequest, o volume.Owner, send Send) error {
	cluster, err := b.clusterID(ctx)
	if err != nil {
		return err
	}
	claim, err := b.cfg.Cluster.Claim(ctx, o)
	if err != nil {
		return err
	}
	if claim.BelongsToPod && isFor(claim, o) {
		mutable := class.Merge(req.Mutable, nil)
		maps.DeleteFunc(mutable, func(key, _ string) bool { return input.Key(key, []string{class.ParamRebind}) == class.ParamRebind })
		mutable[class.ParamRebind] = "false"
		return send(reassign.Order{Cluster: cluster}, mutable)
	}
	s := &search{hosts: b.cfg.Hosts, cluster: cluster, owner: o}
	s.target = class.PolicyChangeOf(req.Parameters, req.Mutable)[class.ParamBackup]
	hasSource := req.Source != volume.Source{}
	if isFor(claim, o) && !hasSource {
		if s.wanted, err = b.wantedBy(ctx, claim); err != nil {
			return err
		}
		s.isInherited, s.isFromManifest = s.wanted != annotationOf(claim), isFromManifest(claim)
	}
	if isFor(claim, o) && hasSource {
		s.holding = reassign.HoldRenewed
	}
	chosen, err := b.decide(ctx, s, claim, hasSource)
	if err != nil {
		if isFor(claim, o) {
			b.holdTrash(ctx, s)
		}
		return explainWanted(err, claim, s.wanted)
	}
	if err := send(reassign.Order{Cluster: cluster, IsChecked: true, Replaces: s.seenUUIDs(), Turn: s.nextTurn(), Seen: s.seen(chosen), Take: chosen}, req.Mutable); err != nil {
		return err
	}
	if isFor(claim, o) && !hasSource {
		b.recordResult(ctx, s, claim, chosen)
	}
	if isFor(claim, o) {
		b.warnPopulated(ctx, s, claim)
	}
	return nil
}

// isFor reports whether a request is for this claim. csi-provisioner derives its name from the claim's UID.
func isFor(claim kube.Claim, o volume.Owner) bool {
	return claim.UID != "" && strings.HasSuffix(o.Volume, "-"+claim.UID)
}

// goneError is final, so that csi-provisioner stops asking for a deleted claim.
func goneError(o volume.Owner) error {
	return fault.New(fault.Precondition, "claim %s was deleted, or the volume name %s does not end with its UID: remove any --volume-name-uuid-length from csi-provisioner", o, volume.Printable(o.Volume))
}
