package dispatch

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/controller/trash"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
)

// ListTrash is like trash.Bin.List for all hosts.
func (f *Fleet) ListTrash(ctx context.Context) trash.Contents {
	entries, err := listPools(ctx, f, api.ListPoolTrash, f.Pools...)
	list := trash.Contents{Entries: entries, NeedsUUID: err != nil}
	if err != nil {
		list.Unreadable = []string{err.Error()}
	}
	return list
}
