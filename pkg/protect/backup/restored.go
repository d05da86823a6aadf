package backup

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restore"
)

// This file forwards the calls for volumes that a restore has made.

// Grow calls [restore.Host.Grow].
func (s *Service) Grow(ctx context.Context, req restore.GrowRequest) (restore.Grown, error) {
	if s.restore == nil {
		return restore.Grown{}, errNoDaemon
	}
	return s.restore.Grow(ctx, req)
}

// WrittenBytes calls [restore.Host.WrittenBytes].
func (s *Service) WrittenBytes(ctx context.Context, v *record.Volume) (bytes int64, isKnown bool, err error) {
	if s.restore == nil {
		return 0, false, errNoDaemon
	}
	return s.restore.WrittenBytes(ctx, v)
}

// RecordDiscard stores a discard in each repository that knows the volume, so that no claim gets its backups unasked.
func (s *Service) RecordDiscard(ctx context.Context, uuid string, choice record.Choice) (failures error) {
	for _, t := range s.targets {
		c, err := t.Load(ctx)
		if err == nil {
			if r, isKnown := c.Discard(uuid, choice); isKnown {
				err = t.Save(ctx, catalog.Receipt{Choices: []catalog.Chosen{r}})
			}
		}
		failures = errors.Join(failures, err)
	}
	return failures
}
