package dispatch

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/trash"
	"github.com/tarn-csi/tarn/pkg/daemon/hostapi"
)

// Trash is like trash.Bin for all hosts.
type Trash struct{ Fleet *Fleet }

// List returns the deleted volumes.
func (t Trash) List(ctx context.Context) trash.Contents {
	entries, err := listPools(ctx, t.Fleet, hostapi.ListTrash, t.Fleet.Pools...)
	list := trash.Contents{Entries: entries, NeedsUUID: err != nil}
	if err != nil {
		list.Unreadable = []string{err.Error()}
	}
	return list
}

// Restore takes an entry of the list.
func (t Trash) Restore(ctx context.Context, e report.TrashEntry) (trash.Restored, error) {
	return callFor(ctx, t.Fleet, e.ID, hostapi.RestoreTrashed, e)
}

// Discard takes an entry of the list.
func (t Trash) Discard(ctx context.Context, e report.TrashEntry) error {
	_, err := callFor(ctx, t.Fleet, e.ID, hostapi.DiscardTrashed, e)
	return err
}
