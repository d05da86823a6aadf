package backup

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/backup/restic"
	"github.com/tarn-csi/tarn/pkg/base/admin"
)

// Init creates the repository of a target. It accepts an existing one that the password opens. Nothing else
// creates a repository, so that a mistyped address cannot hide the backups.
func (s *Service) Init(ctx context.Context, scope Scope, progress Progress) (r Result, err error) {
	l, err := s.findOne(scope.Target)
	if err != nil {
		return r, err
	}
	progress(admin.Progress{Total: 1, Text: "creating the repository of target " + l.Name})
	if err = l.Repository.Init(ctx); errors.Is(err, restic.ErrExists) {
		r.warn("the repository already existed")
		_, err = l.Load(ctx)
	}
	l.isStale.Store(true)
	return r, err
}
