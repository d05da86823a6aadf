package backup

import (
	"context"
	"errors"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/protect/backup/identity"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
)

// InitRequest holds the arguments of Init.
type InitRequest struct {
	Scope
	// Accept lets the repository take the place of the one in the restored keys.
	Accept bool `json:"accept,omitempty"`
}

// Init creates the repository of a target, unless its password is doubtful or the installation has no name. It accepts
// an existing one that the password opens. Nothing else creates a repository, so that a mistyped address cannot hide the backups.
func (s *Service) Init(ctx context.Context, req InitRequest, progress Progress) (r Result, err error) {
	t, err := s.findOne(req.Target)
	if err != nil {
		return r, err
	}
	defer t.isStale.Store(true)
	if !req.Accept {
		err = s.checkNotRestored(ctx, t)
	}
	if err == nil {
		r, err = s.create(ctx, t, progress)
	}
	if err != nil {
		return r, err
	}
	err = s.reportChange(t, t.identity.Renew(ctx, req.Accept))
	if mustFail := errors.Is(err, identity.ErrChanged) || req.Accept && err != nil; mustFail {
		return r, withWarnings(err, r)
	}
	r.warn(report.ErrorText(err))
	return r, nil
}

// checkNotRestored refuses a new repository if the restored keys name an earlier one.
func (s *Service) checkNotRestored(ctx context.Context, t *targetState) error {
	restored, err := t.identity.Restored()
	if err != nil || restored == "" {
		return err
	}
	if _, err = t.Load(ctx); errors.Is(err, restic.ErrNoRepository) {
		return fault.New(fault.Precondition, "the restored keys name the repository %.8s, but the address of backup target %s has none: %s", restored, t.Name, identity.Remedy)
	}
	return err
}

func (s *Service) create(ctx context.Context, t *targetState, progress Progress) (r Result, err error) {
	var doubt string
	if s.cfg.Doubts != nil {
		doubt, r.Warnings = s.cfg.Doubts(t.Name)
	}
	progress(admin.Progress{Total: 1, Text: "creating the repository of target " + t.Name})
	if doubt == "" && t.Installation != "" {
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
	case errors.Is(err, restic.ErrNoRepository) && t.Installation == "":
		err = fault.New(fault.Invalid, "cannot create the repository, because nothing would tell its backups from those of another cluster: "+
			"add a line such as `installation: production` to the backup target %s", t.Name)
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
