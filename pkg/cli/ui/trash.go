package ui

import (
	"context"
	"errors"
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/report"
)

func (s Site) loadTrash(ctx context.Context, p *page) error {
	fleet, err := s.openFleet(ctx, p, "tarn trash list")
	if err != nil {
		return err
	}
	contents := fleet.ListTrash(ctx)
	for _, text := range contents.Unreadable {
		p.notice(errors.New(text))
	}
	slices.SortStableFunc(contents.Entries, func(a, b report.TrashEntry) int { return b.Deleted.Compare(a.Deleted) })
	p.Data = search(contents.Entries, p.Query, func(e report.TrashEntry) []string {
		return []string{e.ID, e.UUID, e.Owner.String(), e.Owner.Volume, e.Protocol}
	})
	return nil
}
