package rebind

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/transfer"
	"github.com/tarn-csi/tarn/pkg/kube"
)

// describe says where data comes from, and how old it is.
func describe(from record.Place, at time.Time) string {
	when := fmt.Sprintf("%s (%s ago)", at.UTC().Format(time.RFC3339), max(time.Since(at), 0).Round(time.Second))
	switch from {
	case record.InPool:
		return "from the pool, with all writes up to its last use"
	case record.InTrash:
		return "from the trash, as of its deletion at " + when
	case record.InBackup:
		return "from its backup of " + when
	}
	return "evicted after its deletion at " + when
}

func (b *Binder) tellResult(ctx context.Context, s *search, claim kube.Claim, chosen *transfer.Candidate) {
	if chosen != nil {
		if t := chosen.TenureFor(s.cluster, s.owner.Volume); t.From != "" {
			b.tell(ctx, claim, kube.ReasonRebound, "the claim has its earlier data back "+describe(t.From, t.Time))
		}
	} else if all := slices.Concat(s.local, s.backups); len(all) > 0 {
		b.tell(ctx, claim, kube.ReasonEarlierVolume, fmt.Sprintf("the claim has an empty volume instead of its earlier volume %s: remove the annotation %s, or the next claim starts empty too", all[0].UUID, transfer.Annotation))
	}
}
