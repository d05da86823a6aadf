package dispatch

import (
	"cmp"
	"context"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/browse"
)

// ReadSnapshotFiles accepts any name of a live or deleted volume. An error of receive ends the call.
func (f *Fleet) ReadSnapshotFiles(ctx context.Context, r browse.SnapshotRequest, receive func(browse.Piece) error) error {
	var failure error
	err := f.withState(ctx, r.VolumeID, r.Snapshot, func(passed, id string) error {
		h, err := f.hostOf(id)
		if err != nil {
			return err
		}
		part, hasBegun := r, false
		part.VolumeID = passed
		err = readFiles(ctx, h, api.ReadSnapshotFiles, part, func(p browse.Piece) error {
			hasBegun = true
			return receive(p)
		})
		if hasBegun { // a missing file is no reason to search for another volume
			failure, err = err, nil
		}
		return err
	})
	return cmp.Or(err, failure)
}

// ReadFiles reads the backup that a restore would use, even if its pool is lost. An error of receive ends the call.
func (b Backups) ReadFiles(ctx context.Context, r backup.FilesRequest, receive func(browse.Piece) error) error {
	claims, unread, err := b.choose(ctx, r.AsRestore(), nil)
	switch {
	case err != nil:
		return err
	case len(claims) > 1:
		return fault.New(fault.Invalid, "%s selects %d claims: name one claim or UUID from `tarn backup list`", r.Selection, len(claims))
	case claims[0].err != nil:
		return claims[0].err
	case unread != nil:
		if err := receive(browse.Piece{Warnings: []string{"a host with its own repository may have newer backups: " + unread.Error()}}); err != nil {
			return err
		}
	}
	// The host of the pool is preferred, because it removes the volume's backups, and so must detect the read.
	a := claims[0]
	h := a.readers[max(0, slices.IndexFunc(a.readers, func(v vote) bool { return slices.Contains(v.host.Served, poolOf(a.backup.Volume)) }))].host
	r.Scope, r.BackupID = b.ownPools(r.Scope), a.backup.ID()
	return readFiles(ctx, h, api.ReadBackupFiles, r, receive)
}

func readFiles[Request any](ctx context.Context, h *Host, m api.FilesCall[Request], r Request, receive func(browse.Piece) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var failure error
	_, err := call(ctx, h, m, r, func(p browse.Piece) {
		if failure != nil {
			return
		}
		if failure = receive(p); failure != nil {
			cancel()
		}
	})
	return cmp.Or(failure, err)
}
