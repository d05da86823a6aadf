package backup

import (
	"context"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/backup/restore"
	"github.com/tarn-csi/tarn/pkg/controller/record"
)

// Targets returns the names of the configured targets.
func (s *Service) Targets() (names []string) {
	for _, l := range s.lanes {
		names = append(names, l.Name)
	}
	return names
}

// Catalog reads a target. It fails unless it can read every receipt.
func (s *Service) Catalog(ctx context.Context, target string) (*catalog.Catalog, error) {
	l, err := s.findOne(target)
	if err != nil {
		return nil, err
	}
	c, err := l.Load(ctx)
	if err != nil {
		return nil, err
	}
	if err := c.CheckComplete(); err != nil {
		return nil, fmt.Errorf("backup target %s: %w", l.Name, err)
	}
	return c, nil
}

// RestoreBackup makes a volume from an entry of the Catalog.
func (s *Service) RestoreBackup(ctx context.Context, target string, b catalog.Backup, o restore.Options, progress func(doneBytes int64)) (*record.Volume, error) {
	l, err := s.findOne(target)
	if err != nil {
		return nil, err
	}
	l.restores.Add(1)
	defer l.restores.Add(-1)
	v, _, err := s.restore.Restore(ctx, l.Target, b, o, progress)
	return v, err
}
