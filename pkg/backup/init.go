package backup

import (
	"context"
	"errors"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/backup/restic"
	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// Init creates the repository of a target, unless its password is doubtful. It accepts an existing one that the
// password opens. Nothing else creates a repository, so that a mistyped address cannot hide the backups.
func (s *Service) Init(ctx context.Context, scope Scope, progress Progress) (r Result, err error) {
	t, err := s.findOne(scope.Target)
	if err != nil {
		return r, err
	}
	defer t.isStale.Store(true)
	var doubt string
	if s.cfg.Doubts != nil {
		doubt, r.Warnings = s.cfg.Doubts(t.Name)
	}
	progress(admin.Progress{Total: 1, Text: "creating the repository of target " + t.Name})
	if doubt == "" {
		if err = t.Repository.Init(ctx); err == nil {
			r.warn(s.unusedWarning(ctx, t, false))
			return r, nil
		} else if !errors.Is(err, restic.ErrExists) {
			return r, withWarnings(err, r)
		}
	}
	c, err := t.Load(ctx)
	switch {
	case doubt != "" && errors.Is(err, restic.ErrNoRepository):
		err = fault.New(fault.Invalid, "cannot create the repository, because %s: correct the target's secrets, for example with a password from `tarn backup password`", doubt)
	case doubt != "" && err != nil:
		r.warn(doubt)
	case err == nil:
		r.warn("the repository already existed")
		if doubt != "" {
			r.warn(PasswordWarning(doubt))
		}
		s.review(ctx, t, c, &r)
		return r, nil
	}
	return r, withWarnings(err, r)
}

// withWarnings adds the warnings of a result to an error, which they may explain. A failed call returns no result.
func withWarnings(err error, r Result) error {
	for _, warning := range r.Warnings {
		err = fmt.Errorf("%w\nwarning: %s", err, warning)
	}
	return err
}

// PasswordWarning adds the remedy to a doubt about the password of a repository that may exist.
func PasswordWarning(doubt string) string {
	return doubt + ", so your copy of the password may not open the backups: correct it before `tarn backup init`, or give an existing repository a new password with `restic key add`"
}
