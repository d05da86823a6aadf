package reassign

import (
	"context"
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Holding selects the volumes of a claim that a search keeps from expiring in the trash.
type Holding string

// Routers of other versions send these values.
const (
	// HoldLast omits the replaced volumes, or a claim that often starts empty would hold all that it has had.
	HoldLast Holding = ""
	// HoldAll is for a waiting claim, whose user may choose any volume.
	HoldAll Holding = "all"
	// HoldForRebind is like HoldLast, but omits the volumes without rebind. It is for a claim that has sent no request.
	HoldForRebind Holding = "rebind"
	// HoldRenewed is like HoldLast, but restarts the period keepDeleted. It is for a claim that starts from a data source.
	HoldRenewed Holding = "renew"
	HoldNone    Holding = "none"
)

// Hold keeps volumes of a claim in the trash. It runs no command if the pool has no dataset of the claim.
func (g *Registry) Hold(ctx context.Context, poolName string, o volume.Owner, h Holding) error {
	p, err := g.open(ctx, poolName)
	if err != nil {
		return err
	}
	return g.pools.Operation(p.Name, lockOf("hold earlier volumes", p.Name, o)).Do(ctx, func(ctx context.Context) error {
		if datasets, err := p.Index.DatasetsOf(p.Name, o); err != nil || len(datasets) == 0 {
			return err
		}
		_, err := g.findAndHold(ctx, p, o, h)
		return err
	})
}

// hold needs the locks of the volumes. records has the record of each candidate.
func (g *Registry) hold(ctx context.Context, list []Candidate, records []*record.Volume, h Holding) {
	for i, c := range list {
		isReplaced := slices.ContainsFunc(list, func(next Candidate) bool { return next.Choice.Covers(c.UUID, c.Choice) })
		switch {
		case c.Place != record.InTrash, h == HoldNone, isReplaced && h != HoldAll, h == HoldForRebind && !c.HasRebind:
		case h == HoldRenewed:
			g.bin.HoldFor(ctx, records[i], g.bin.Retention(records[i]).Time) // if it is unknown, the shortest hold applies
		default:
			g.bin.Hold(ctx, records[i])
		}
	}
}
