package backup

import (
	"archive/tar"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
	"github.com/tarn-csi/tarn/pkg/protect/browse"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// FilesRequest holds the arguments of ReadFiles.
type FilesRequest struct {
	Scope
	// At and Incomplete are as in RestoreRequest.
	At         time.Time `json:"at,omitzero"`
	Incomplete bool      `json:"incomplete,omitempty"`
	// BackupID is the backup that Choose has returned for AsRestore.
	BackupID string       `json:"backupID"`
	Query    browse.Query `json:"query"`
}

// AsRestore returns the restore that uses the same backup.
func (req FilesRequest) AsRestore() RestoreRequest {
	return RestoreRequest{Scope: req.Scope, At: req.At, Incomplete: req.Incomplete}
}

// ReadFiles answers a query from a backup. It counts as a restore, so this host removes no backup meanwhile.
func (s *Service) ReadFiles(ctx context.Context, req FilesRequest, send browse.Send) error {
	t, err := s.findOne(req.Target)
	if err != nil {
		return err
	}
	t.restores.Add(1)
	defer t.restores.Add(-1)
	v, err := s.view(ctx, t, req.Scope, func(admin.Progress) {})
	if err != nil {
		return err
	}
	var r Result
	if r.fail(v.CheckComplete()); len(r.Failures) == 0 {
		r.warn(v.Damage())
	}
	// The choice is repeated, because an ID alone must not select a backup outside the caller's scope.
	chosen := r.choose(v, catalog.ByClaim(v.Select(req.Selection)), req.AsRestore())
	if len(chosen) != 1 || chosen[0].ID() != req.BackupID {
		return fault.New(fault.Aborted, "the backups of %s have changed since the command began: repeat it", req.Selection)
	}
	b := chosen[0]
	if b.Kind() != volume.Filesystem {
		return fault.New(fault.Invalid, "the backup is the image of a disk: use `tarn backup restore` with --as, and copy the files in a pod")
	}
	if err := req.Query.CheckEncryption(b.Encrypted); err != nil {
		return err
	}
	s.cfg.Log.WithFields(logrus.Fields{"target": t.Name, "volume": b.Volume, "backup": b.ID(), "archive": req.Query.AsArchive}).Info("reading the files of a backup")
	source := fmt.Sprintf("the backup of %s from %s in target %s (volume %s)", b.Label(), b.Time.Format(time.RFC3339), t.Name, b.Volume)
	if err := send(ctx, browse.Piece{Source: source, Warnings: slices.Concat(r.Failures, r.Warnings)}); err != nil {
		return err
	}
	return req.Query.Answer(ctx, savedTree{t.Repository, b.Data}, send)
}

// savedTree is the browse.Tree of a restic snapshot.
type savedTree struct {
	repository target.Repository
	id         string
}

func (t savedTree) List(ctx context.Context, path string, recursive bool, visit func(*tar.Header) error) error {
	return t.repository.ListFiles(ctx, t.id, path, recursive, visit)
}

func (t savedTree) Read(ctx context.Context, path string, visit func(*tar.Header, io.Reader) error) error {
	return t.repository.ReadFiles(ctx, t.id, path, visit)
}
