// Package rebind gives a new claim the data of the last claim with its namespace and name. It runs beside the
// sidecars, in a controller or a router, and stores nothing. docs/development/rebind.md explains its rules.
package rebind

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"strings"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/transfer"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/rebind/source"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Cluster is implemented by kube.Cluster, which documents the methods.
type Cluster interface {
	ID(ctx context.Context) (string, error)
	Claim(ctx context.Context, o volume.Owner) (kube.Claim, error)
	Holder(ctx context.Context, name string) (kube.Holder, error)
	Holders(ctx context.Context) (map[string][]string, error)
	Tell(ctx context.Context, claim kube.Claim, reason, message string) error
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
	// Events is false if Tarn must create no events.
	Events bool
	Log    logrus.FieldLogger
}

// Binder decides which volume a claim gets.
type Binder struct {
	cfg     Config
	id      *recent[string]
	holders *recent[map[string][]string]
	// created has the new claims without rebind, for Run.
	created chan volume.Owner
}

// New returns a Binder.
func New(cfg Config) *Binder {
	return &Binder{cfg, newRecent[string](idLifetime), newRecent[map[string][]string](holdersLifetime), make(chan volume.Owner, maxUnwarned)}
}

// Send passes a request to its host. mutable replaces the request's mutable parameters.
type Send func(order transfer.Order, mutable map[string]string) error

// Create decides on a request, and calls send unless the claim must wait.
func (b *Binder) Create(ctx context.Context, req provision.CreateRequest, send Send) error {
	o := record.OwnerOf(req.Parameters)
	o.Volume = req.Name
	switch wantsRebind, hasClaim := transfer.WantsRebind(req), o.Claim != "" && o.Namespace != ""; {
	case wantsRebind && hasClaim:
		return b.rebind(ctx, req, o, send)
	case wantsRebind:
		return fault.New(fault.Invalid, "parameter rebind needs the name of a claim: start csi-provisioner with --extra-create-metadata")
	case !hasClaim:
		return send(transfer.Order{}, req.Mutable)
	}
	err := send(b.PlainOrder(ctx), req.Mutable)
	if err == nil && req.Source == (volume.Source{}) {
		b.warnLater(o)
	}
	return err
}

func (b *Binder) rebind(ctx context.Context, req provision.CreateRequest, o volume.Owner, send Send) error {
	cluster, err := b.cfg.Cluster.ID(ctx)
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
		return send(transfer.Order{Cluster: cluster}, mutable)
	}
	s := &search{hosts: b.cfg.Hosts, cluster: cluster, owner: o, wanted: strings.TrimSpace(claim.Annotations[transfer.Annotation])}
	s.target = class.PolicyChangeOf(req.Parameters, req.Mutable)[class.ParamBackup]
	hasSource := req.Source != volume.Source{}
	chosen, err := b.decide(ctx, s, claim, hasSource)
	if err != nil {
		return err
	}
	if err := send(transfer.Order{Cluster: cluster, IsChecked: true, Replaces: s.seenUUIDs(), Turn: s.nextTurn(), Take: chosen}, req.Mutable); err != nil {
		return err
	}
	if isFor(claim, o) && !hasSource {
		b.tellResult(ctx, s, claim, chosen)
	}
	return nil
}

// decide returns nil for a new volume.
func (b *Binder) decide(ctx context.Context, s *search, claim kube.Claim, hasSource bool) (*transfer.Candidate, error) {
	silence := s.askPools(ctx, source.Find)
	var chosen *transfer.Candidate
	var err error
	switch own := s.own(); {
	case hasSource:
		return nil, nil
	case own != nil: // csi-provisioner must learn of this volume, even to delete it
		return own, nil
	case !isFor(claim, s.owner):
		return nil, cmp.Or(silence, goneError(s.owner))
	case input.Word(s.wanted) == transfer.Empty:
		// The new volume also replaces the backups, if they can be read.
		if err := s.askBackups(ctx); err != nil {
			b.cfg.Log.WithError(err).WithField("owner", s.owner.String()).Warn("cannot tell which backups an empty volume replaces")
		}
	case silence != nil:
		return nil, silence
	default:
		if chosen, err = s.choose(ctx); chosen != nil && !chosen.IsNamed(s.owner.Volume) {
			err = b.checkFree(ctx, *chosen, s.cluster)
		}
	}
	if err != nil {
		return nil, err
	}
	// If the claim still exists after the search, nothing that the search has found belongs to a later claim.
	if claim, err = b.cfg.Cluster.Claim(ctx, s.owner); !isFor(claim, s.owner) {
		return nil, cmp.Or(err, goneError(s.owner))
	}
	return chosen, nil
}

// isFor reports whether a request is for this claim. csi-provisioner derives its name from the claim's UID.
func isFor(claim kube.Claim, o volume.Owner) bool {
	return claim.UID != "" && strings.HasSuffix(o.Volume, "-"+claim.UID)
}

// goneError is final, so that csi-provisioner stops asking for a deleted claim.
func goneError(o volume.Owner) error {
	return fault.New(fault.Precondition, "claim %s was deleted, or the volume name %s does not end with its UID: remove any --volume-name-uuid-length from csi-provisioner", o, volume.Printable(o.Volume))
}

// checkFree returns the reason why the claim must wait for its earlier volume.
func (b *Binder) checkFree(ctx context.Context, c transfer.Candidate, cluster string) error {
	holder, err := b.holderOf(ctx, c)
	isForeign := c.Tenure.Cluster != cluster
	switch {
	case err != nil:
		return err
	case holder.IsRetained:
		return waitError(c, "still has a released PersistentVolume: run `kubectl delete pv %s`, which keeps the data", holder.Name)
	case holder.Name != "":
		return waitError(c, "still belongs to the PersistentVolume %s: wait until that is deleted", holder.Name)
	case !c.HasRebind && c.Place == record.InBackup:
		return waitError(c, "has backups, but had no rebind: run `tarn backup restore %s`", c.UUID)
	case !c.HasRebind && c.Place == record.InTrash:
		return waitError(c, "is in the trash, but had no rebind: run `tarn trash restore %s`", c.UUID)
	case isForeign && c.Place != record.InBackup:
		return waitError(c, "belongs to %s: if that cluster is lost, run `tarn recover`", clusterOf(c))
	case !c.HasRebind:
		return waitError(c, "has no rebind: run `tarn protect %s --rebind`", c.Volume)
	}
	return nil
}

func waitError(c transfer.Candidate, format string, args ...any) error {
	return fault.New(fault.Unavailable, "the claim's earlier volume %s %s, or %s", c.Volume, fmt.Sprintf(format, args...), transfer.AskForEmpty)
}

func clusterOf(c transfer.Candidate) string {
	if c.Tenure.Cluster == "" {
		return "an unknown cluster"
	}
	return "another cluster (" + c.Tenure.Cluster + ")"
}
