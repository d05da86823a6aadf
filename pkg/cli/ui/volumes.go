package ui

import (
	"cmp"
	"context"
	"slices"

	"github.com/tarn-csi/tarn/pkg/cli/dispatch"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/monitoring"
)

type volumesView struct {
	List list[api.Volume]
	// Claims and WithoutBackup ignore the search and the filter.
	Claims        dispatch.Protection
	WithoutBackup int
	IsFiltered    bool
}

func (s Site) loadVolumes(ctx context.Context, p *page) error {
	fleet, err := s.openFleet(ctx, p, "tarn volumes")
	if err != nil {
		return err
	}
	all, unread := fleet.Volumes(ctx)
	p.notice(unread)
	claims := dispatch.CountProtection(all)
	data := volumesView{Claims: claims, WithoutBackup: claims.Total - claims.WithBackup, IsFiltered: p.Query.Get("backup") == "none"}
	if data.IsFiltered {
		all = slices.DeleteFunc(all, func(v api.Volume) bool { return !monitoring.LacksBackup(v.Entry) })
	}
	slices.SortStableFunc(all, func(a, b api.Volume) int { return cmp.Compare(a.Owner.String(), b.Owner.String()) })
	data.List = search(all, p.Query, func(v api.Volume) []string {
		return append([]string{v.ID, v.UUID, v.Owner.String(), v.Owner.Volume, v.Protocol, v.Backup.Target}, v.PublishedTo...)
	})
	p.Data = data
	return nil
}
