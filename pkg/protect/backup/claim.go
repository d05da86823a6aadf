package backup

import (
	"cmp"
	"context"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restore"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Targets returns the names of the configured targets.
func (s *Service) Targets() (names []string) {
	for _, t := range s.targets {
		names = append(names, t.Name)
	}
	return names
}

// Catalog reads a target. It fails if a receipt is unreadable, or if the restored keys name another repository.
func (s *Service) Catalog(ctx context.Context, target string) (*catalog.Catalog, error) {
	t, err := s.findOne(target)
	if err != nil {
		return nil, err
	}
	c, err := t.Load(ctx)
	if err != nil {
		return nil, err
	}
	if err := c.CheckComplete(); err != nil {
		return nil, fmt.Errorf("backup target %s: %w", t.Name, err)
	}
	if err := s.reportChange(t, t.identity.Check(ctx, c)); err != nil {
		return nil, err
	}
	return c, nil
}

// RestoreBackup makes a volume from an entry of the Catalog.
func (s *Service) RestoreBackup(ctx context.Context, target string, b catalog.Backup, o restore.Options, progress func(doneBytes int64)) (*record.Volume, error) {
	t, err := s.findOne(target)
	if err != nil {
		return nil, err
	}
	t.restores.Add(1)
	defer t.restores.Add(-1)
	v, _, err := s.restore.Restore(ctx, t.Target, b, o, progress)
	return v, err
}

// Restorer returns the part that makes volumes. It is nil without the daemon, or without a target.
func (s *Service) Restorer() *restore.Host { return s.restore }

// IsIntact reports whether a volume has been restored, and nothing has used or written it since.
func (s *Service) IsIntact(ctx context.Context, id volume.ID) (bool, error) {
	_, isIntact, err := s.restore.Inspect(ctx, id)
	return isIntact, err
}

// Reader returns what identifies this machine's backups. It omits the pools that are elsewhere or have failed.
func (s *Service) Reader(ctx context.Context) (r catalog.Reader, _ error) {
	if s.cfg.Volumes == nil {
		return r, nil
	}
	r.HasPools = true
	for _, p := range s.activePools() {
		guid, err := s.parentGUID(ctx, p.Name)
		if err != nil {
			return r, err
		}
		r.Parents = append(r.Parents, guid)
		for _, v := range p.Protected() {
			r.Volumes, r.Clusters = append(r.Volumes, v.UUID), append(r.Clusters, cmp.Or(v.Assignment().OwnCluster(), v.Choice().Cluster))
		}
	}
	return r, nil
}

func (s *Service) parentGUID(ctx context.Context, poolName string) (string, error) {
	p := s.cfg.Volumes.Pools().Find(poolName)
	parent, err := op.Get(ctx, s.cfg.Volumes.Pools().Read("identify", p.Name), func(ctx context.Context) (zfs.Dataset, error) {
		return s.cfg.ZFS.Get(ctx, p.Parent)
	})
	guid, _ := parent.Value("guid")
	return guid, pool.WrapParentError(p, err, "read pool %q", p.Name)
}

// view reads a target for a command.
func (s *Service) view(ctx context.Context, t *targetState, scope Scope, progress Progress) (catalog.View, error) {
	progress(admin.Progress{Total: 1, Text: "reading the receipts of target " + t.Name})
	c, err := t.Load(ctx)
	if err != nil {
		return catalog.View{}, err
	}
	s.noticeLostBackups(t, c)
	reader, err := s.Reader(ctx)
	if c.IsOfInstallation(scope.AskingCluster, t.Installation) { // a new host has no volume that would show its cluster
		reader.Clusters = append(reader.Clusters, scope.AskingCluster)
	}
	return c.View(reader), err
}

// viewToRestore refuses another repository than the one in the restored keys, because its backups may be outdated.
func (s *Service) viewToRestore(ctx context.Context, t *targetState, req RestoreRequest, progress Progress) (catalog.View, error) {
	v, err := s.view(ctx, t, req.Scope, progress)
	if err != nil {
		return v, err
	}
	if req.Salvages {
		v = v.Salvageable()
	}
	return v, s.reportChange(t, t.identity.Check(ctx, v.Catalog))
}
