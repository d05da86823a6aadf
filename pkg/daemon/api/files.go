package api

import (
	"context"
	"os"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/browse"
)

// FilesCall is a call of `tarn files`. Its reports are the answer.
type FilesCall[Request any] = admin.Method[Request, browse.Piece, admin.None]

// These calls read files. Their paths are within a volume.
const (
	ReadSnapshotFiles FilesCall[browse.SnapshotRequest] = "ReadSnapshotFiles"
	ReadBackupFiles   FilesCall[backup.FilesRequest]    = "ReadBackupFiles"
)

// Files holds what the calls of `tarn files` share across all sockets.
type Files struct {
	// OpenSnapshot is the value for browse.Snapshots.Open.
	OpenSnapshot func(ctx context.Context, snapshot string) (*os.File, error)
	readers      browse.Readers
}

func (h Host) handleFiles(on *admin.Server) {
	snapshots := browse.Snapshots{Volumes: h.Volumes, Open: h.Files.OpenSnapshot}
	ReadSnapshotFiles.Handle(on, asReader(h.Files, snapshots.Read))
	handleScoped(h, on, ReadBackupFiles, func(r *backup.FilesRequest) *backup.Scope { return &r.Scope }, asReader(h.Files, h.Backups.ReadFiles))
}

func asReader[Request any](f *Files, read func(context.Context, Request, browse.Send) error) func(context.Context, Request, func(browse.Piece)) (admin.None, error) {
	return func(ctx context.Context, r Request, report func(browse.Piece)) (admin.None, error) {
		return admin.None{}, f.readers.Run(func(send browse.Send) error { return read(ctx, r, send) }, report)
	}
}
