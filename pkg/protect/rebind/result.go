package rebind

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/protect/lineage"
	"github.com/tarn-csi/tarn/pkg/protect/rebind/source"
)

// describe returns the source and the age of the data.
func describe(from record.Place, at time.Time) string {
	when := fmt.Sprintf("%s (%s ago)", lineage.Stamp(at), max(time.Since(at), 0).Round(time.Second))
	switch from {
	case record.InTrash:
		return "from the trash, as of its deletion at " + when
	case record.InBackup:
		return "from its backup of " + when
	}
	return "from the pool, with all writes up to its last use"
}

func (b *Binder) recordResult(ctx context.Context, s *search, claim kube.Claim, chosen *reassign.Candidate) {
	if chosen == nil {
		return
	}
	if t := chosen.AssignmentFor(s.cluster, s.owner.Volume); t.From != "" {
		message := "the claim has its earlier data back " + describe(t.From, cmp.Or(t.Time, chosen.Restored.SalvageOf))
		if from := s.backupOf(*chosen); from != nil && lineage.Origin(*from) != "" {
			message += ", made by " + lineage.Origin(*from)
		}
		if b.recordEvent(ctx, claim, kube.ReasonRebound, message); chosen.Place != record.InBackup {
			b.warnUnsaved(ctx, s, claim, chosen.ID().Pool)
		}
	}
}

// warnUnsaved warns if the host could not keep the state from before the rebind.
func (b *Binder) warnUnsaved(ctx context.Context, s *search, claim kube.Claim, pool string) {
	ctx, cancel := context.WithTimeout(ctx, peekTimeout)
	defer cancel()
	a, err := b.cfg.Hosts.Ask(ctx, source.Query{Search: source.Find, Pool: pool, Owner: s.owner})
	if err != nil {
		b.cfg.Log.WithError(err).WithField("owner", s.owner.String()).Warn("cannot check the snapshot of a rebind")
	}
	for _, c := range a.Candidates {
		if c.IsNamed(s.owner.Volume) && c.Saving.Failure != "" {
			b.recordEvent(ctx, claim, kube.ReasonEarlierVolume, "no snapshot can undo what new pods do to the claim's earlier data: "+c.Saving.Failure)
		}
	}
}

// backupOf returns the backups from which a choice has its data, or nil.
func (s *search) backupOf(c reassign.Candidate) *reassign.Candidate {
	if c.Place == record.InBackup {
		return &c
	}
	from := lineage.Merge(s.all()).Only(func(origin reassign.Candidate) bool {
		return origin.Place == record.InBackup && c.Restored.IsUnused && c.IsRestoredFrom(origin.UUID)
	})
	if len(from) == 0 {
		return nil
	}
	return &from[0]
}
