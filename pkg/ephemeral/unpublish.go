package ephemeral

import (
	"context"
	"errors"
	"io/fs"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/failpoint"
	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// Unpublish unmounts an ephemeral volume from the target path and destroys the volume. The
// boolean result is false if no ephemeral volume has the given handle.
//
// If the volume is not published at that path, Unpublish does nothing and succeeds. It
// passes on the controller's errors, and returns fault.Unavailable if the controller is
// unreachable.
func (s *Service) Unpublish(ctx context.Context, handle, targetPath string) (ours bool, err error) {
	if !handlePattern().MatchString(handle) {
		return false, nil
	}
	found := make(chan bool, 1) // a channel, because the callback can still run after withLock times out
	err = s.withLock(ctx, "NodeUnpublishVolume", handle, func(ctx context.Context) error {
		rec, err := s.records.read(handle)
		found <- rec != nil
		if err != nil || rec == nil || rec.TargetPath != targetPath {
			return err
		}
		if err := s.cfg.Node.Unpublish(ctx, rec.VolumeID, targetPath); err != nil {
			return err
		}
		return s.tearDown(ctx, rec)
	})
	if err != nil {
		return true, err
	}
	return <-found, nil
}

// tearDown unstages and destroys an unpublished volume, and then removes its record. It is
// idempotent and also handles a partly created volume.
func (s *Service) tearDown(ctx context.Context, rec *record) error {
	staging := s.records.stagingPath(rec.Handle)
	if err := s.cfg.Node.Unstage(ctx, rec.VolumeID, staging); err != nil {
		return err
	}
	err := failpoint.Do(ctx, failpoint.File, "rmdir", func() error { return unix.Rmdir(staging) })
	switch {
	case err == nil, errors.Is(err, fs.ErrNotExist):
	case errors.Is(err, unix.ENOTEMPTY):
		return fault.New(fault.Precondition, "staging path %s is not mounted but contains files on the node's own disk: move the files elsewhere", staging)
	default:
		return fault.New(fault.Unavailable, "cannot remove staging path %s: %w", staging, err)
	}
	if err := s.destroy(ctx, rec); err != nil {
		return err
	}
	return s.records.remove(rec.Handle)
}

// destroy asks the controller to unpublish and delete the volume. If the record is still in
// statePending, the ID could belong to a regular volume that this node did not create. In
// that state, destroy deletes the volume only if the controller reports it as ephemeral.
func (s *Service) destroy(ctx context.Context, rec *record) error {
	if rec.State == statePending {
		v, err := s.cfg.Controller.Get(ctx, rec.VolumeID)
		switch {
		case fault.Kind(err) == fault.NotFound:
			return nil
		case err != nil:
			return err
		case !isEphemeral(v):
			s.cfg.Log.WithField("volume", rec.VolumeID).Warn("not deleting volume: it is not ephemeral")
			return nil
		}
	}
	if err := s.cfg.Controller.Unpublish(ctx, rec.VolumeID, rec.NodeID); err != nil && fault.Kind(err) != fault.NotFound {
		return err
	}
	return s.cfg.Controller.Delete(ctx, rec.VolumeID)
}
