package app

import (
	"context"
	"errors"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/trash"
)

const (
	listTrash      admin.Method[admin.None, admin.None, trash.Contents]        = "trash/list"
	restoreTrashed admin.Method[report.TrashEntry, admin.None, trash.Restored] = "trash/restore"
	discardTrashed admin.Method[report.TrashEntry, admin.None, admin.None]     = "trash/discard"
)

func handleTrash(commands *admin.Server, volumes *controller.Service) {
	listTrash.Handle(commands, func(ctx context.Context, _ admin.None, _ func(admin.None)) (trash.Contents, error) {
		return volumes.Trash().List(ctx), nil
	})
	restoreTrashed.Handle(commands, func(ctx context.Context, e report.TrashEntry, _ func(admin.None)) (trash.Restored, error) {
		return volumes.Trash().Restore(ctx, e)
	})
	discardTrashed.Handle(commands, func(ctx context.Context, e report.TrashEntry, _ func(admin.None)) (admin.None, error) {
		return admin.None{}, volumes.Trash().Discard(ctx, e)
	})
}

// Trash restores or destroys deleted volumes. trash.Bin documents the methods.
type Trash interface {
	Restore(context.Context, report.TrashEntry) (trash.Restored, error)
	Discard(context.Context, report.TrashEntry) error
}

// daemonTrash implements Trash by calling the running daemon over its socket.
type daemonTrash struct{ socket string }

func (d daemonTrash) Restore(ctx context.Context, e report.TrashEntry) (trash.Restored, error) {
	return restoreTrashed.Call(ctx, d.socket, e, nil)
}

func (d daemonTrash) Discard(ctx context.Context, e report.TrashEntry) error {
	_, err := discardTrashed.Call(ctx, d.socket, e, nil)
	return err
}

// WithTrash calls fn with a Trash and the list of deleted volumes. The Trash calls the running
// daemon. If no daemon is running, the Trash works on the pools directly.
func WithTrash(ctx context.Context, c config.Config, log logrus.FieldLogger, fn func(Trash, trash.Contents) error) error {
	// Return fn's error as the result. As an error, it would repeat fn if the daemon stops during fn.
	fnErr, err := inDaemonOrHere(c, log, func(socket string) (fnErr, err error) {
		list, err := listTrash.Call(ctx, socket, admin.None{}, nil)
		if err != nil {
			return nil, err
		}
		return fn(daemonTrash{socket}, list), nil
	}, func(p *Passive) (fnErr, err error) {
		return fn(p.Trash(), p.Trash().List(ctx)), nil
	})
	return errors.Join(fnErr, err)
}
