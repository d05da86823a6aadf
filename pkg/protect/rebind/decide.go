package rebind

import (
	"cmp"
	"context"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/protect/rebind/source"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// decide returns the earlier volume or backup that the claim gets, or nil if it gets a new volume.
func (b *Binder) decide(ctx context.Context, s *search, claim kube.Claim, hasSource bool) (*reassign.Candidate, error) {
	silence := s.askPools(ctx, source.Find)
	var chosen *reassign.Candidate
	var err error
	switch own := s.own(); {
	case hasSource:
		if own == nil && isFor(claim, s.owner) {
			s.askBackups(ctx)
			b.warnAll(ctx, claim, s.sourceWarnings(silence))
		}
		return nil, nil
	case own != nil: // csi-provisioner must learn of this volume, even to delete it
		return own, nil
	case !isFor(claim, s.owner):
		return nil, cmp.Or(silence, goneError(s.owner))
	case input.Word(s.wanted) == volume.RebindEmpty:
		s.askBackups(ctx) // the new volume also replaces the backups, if they can be read
	case silence != nil:
		return nil, silence
	default:
		if chosen, err = s.choose(ctx); err == nil && chosen != nil && !chosen.IsNamed(s.owner.Volume) {
			err = b.checkFree(ctx, *chosen, s.cluster)
		}
	}
	if isNew := chosen == nil || !chosen.IsNamed(s.owner.Volume); err == nil && isNew {
		err = s.checkLeftover(chosen)
	}
	if err != nil {
		return nil, err
	}
	// If the claim still exists after the search, nothing that the search has found belongs to a later claim.
	if claim, err = b.cfg.Cluster.Claim(ctx, s.owner); !isFor(claim, s.owner) {
		return nil, cmp.Or(err, goneError(s.owner))
	}
	// Warn before the order is sent. The order makes the other volumes predecessors of the chosen one, so a retry
	// would find nothing to warn about.
	if chosen == nil || !chosen.IsNamed(s.owner.Volume) {
		b.warnAll(ctx, claim, s.warnings(chosen))
	}
	return chosen, nil
}

// checkFree returns the reason why the claim must wait for its earlier volume.
func (b *Binder) checkFree(ctx context.Context, c reassign.Candidate, cluster string) error {
	pv, err := b.pvOf(ctx, c)
	isForeign := c.Assignment.Cluster != cluster
	switch {
	case err != nil:
		return err
	case pv.IsRetained:
		return waitError(c, "still has a released PersistentVolume: run `kubectl delete pv %s`, which keeps the data", pv.Name)
	case pv.Claim != "" && pv.Claim != c.Owner.String():
		return waitError(c, "has moved to the claim %s: wait until Tarn has recorded that, and this claim starts empty", pv.Claim)
	case pv.Name != "":
		return waitError(c, "still belongs to the PersistentVolume %s: wait until that is deleted", pv.Name)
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

func waitError(c reassign.Candidate, format string, args ...any) error {
	return fault.New(fault.Unavailable, "the claim's earlier volume %s %s, or %s", c.Volume, fmt.Sprintf(format, args...), reassign.AskForEmpty)
}

func clusterOf(c reassign.Candidate) string {
	if c.Assignment.Cluster == "" {
		return "an unknown cluster"
	}
	return "another cluster (" + c.Assignment.Cluster + ")"
}
