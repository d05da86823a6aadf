package api

import (
	"context"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
)

// maxKeyBytes limits the key of a detached restore, which the daemon keeps in memory.
const maxKeyBytes = 64 << 10

// ErrHostPath refuses a restore into a directory of the host.
var ErrHostPath = fault.New(fault.Invalid, "--to names a directory of the storage host, which only a plain restore on that host may write: use `kubectl tarn files get`")

func (h Host) handleRestores(on *admin.Server) {
	handleScoped(h, on, RestoreBackups, func(r *RestoreRequest) *backup.Scope { return &r.Scope }, h.restore)
	handleScoped(h, on, SalvageBackups, func(r *RestoreRequest) *backup.Scope { return &r.Scope }, h.restore)
	FollowRestore.Handle(on, func(ctx context.Context, key string, progress backup.Progress) (backup.Result, error) {
		if err := h.dropStaleResult(ctx, key); err != nil {
			return backup.Result{}, err
		}
		return h.Restores.Follow(ctx, key, nil, progress)
	})
	ReleaseRestore.Answer(on, func(_ context.Context, key string) (admin.None, error) {
		h.Restores.Release(key)
		return admin.None{}, nil
	})
	CancelRestore.Answer(on, h.Restores.Cancel)
}

func (h Host) restore(ctx context.Context, r RestoreRequest, progress backup.Progress) (backup.Result, error) {
	mayWriteFiles := h.isCallerLocal && r.Key == ""
	switch {
	case r.NamesHostPath() && !mayWriteFiles:
		return backup.Result{}, ErrHostPath
	case r.Key == "":
		return h.Backups.Restore(ctx, r.RestoreRequest, progress)
	case len(r.Key) > maxKeyBytes:
		return backup.Result{}, fault.New(fault.Invalid, "the command has more than %d bytes: select the claims with --namespace", maxKeyBytes)
	}
	if err := h.dropStaleResult(ctx, r.Key); err != nil {
		return backup.Result{}, err
	}
	work := func(ctx context.Context, pin *backup.Pin, progress backup.Progress) (backup.Result, error) {
		r.Pin = pin
		return h.Backups.Restore(ctx, r.RestoreRequest, progress)
	}
	if r.DryRun {
		pin, _ := h.Restores.Find(r.Key)
		return work(ctx, pin, progress)
	}
	return h.Restores.Follow(ctx, r.Key, work, progress)
}

// dropStaleResult forgets an ended restore if one of its volumes has since been deleted, or renamed by a rebind.
// The same goes for a copy from --as that a pod has used, because it may no longer have the data of its backup.
func (h Host) dropStaleResult(ctx context.Context, key string) error {
	_, rows := h.Restores.Find(key)
	byPool := map[string][]Names{}
	for _, row := range rows {
		name, component, _ := strings.Cut(row.Restored.ID, "/")
		if byPool[name] == nil {
			p, err := h.Volumes.Pools().Usable(name)
			if err == nil {
				byPool[name], err = h.names(ctx, p)
			}
			if err != nil {
				return fault.New(fault.Unavailable, "cannot check the result of the earlier restore: %w: add --cancel to discard it", err)
			}
		}
		if !slices.ContainsFunc(byPool[name], func(v Names) bool {
			return v.ID == row.Restored.ID && v.UUID == row.Restored.UUID && (v.isUnused || !strings.HasPrefix(component, catalog.CopyPrefix))
		}) {
			h.Restores.Release(key)
			break
		}
	}
	return nil
}
