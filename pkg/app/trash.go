package app

import (
	"context"
	"errors"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/reclaim"
	"github.com/tarn-csi/tarn/pkg/controller/report"
)

const (
	listTrash      admin.Method[admin.None, admin.None, reclaim.TrashList]       = "trash/list"
	restoreTrashed admin.Method[report.TrashEntry, admin.None, reclaim.Restored] = "trash/restore"
	discardTrashed admin.Method[report.TrashEntry, admin.None, admin.None]       = "trash/discard"
)

func handleTrash(commands *admin.Server, volumes *controller.Service) {
	listTrash.Handle(commands, func(ctx context.Context, _ admin.None, _ func(admin.None)) (reclaim.TrashList, error) {
		return volumes.Reclaimer().ListTrash(ctx), nil
	})
	restoreTrashed.Handle(commands, func(ctx context.Context, e report.TrashEntry, _ func(admin.None)) (reclaim.Restored, error) {
		return volumes.Reclaimer().Restore(ctx, e)
	})
	discardTrashed.Handle(commands, func(ctx context.Context, e report.TrashEntry, _ func(admin.None)) (admin.None, error) {
		return admin.None{}, volumes.Reclaimer().Discard(ctx, e)
	})
}

// Trash restores or destroys deleted volumes. reclaim.Reclaimer documents the methods.
type Trash interface {
	Restore(context.Context, report.TrashEntry) (reclaim.Restored, error)
	Discard(context.Context, report.TrashEntry) error
}

// daemonTrash implements Trash by calling the running daemon over its socket.
type daemonTrash struct{ socket string }

func (d daemonTrash) Restore(ctx context.Context, e report.TrashEntry) (reclaim.Restored, error) {
	return restoreTrashed.Call(ctx, d.socket, e, nil)
}

func (d daemonTrash) Discard(ctx context.Context, e report.TrashEntry) error {
	_, err := discardTrashed.Call(ctx, d.socket, e, nil)
	return err
}

// WithTrash calls fn with a Trash and the list of deleted volumes. The Trash calls the running
// daemon. If no daemon is running, the Trash works on the pools directly.
func WithTrash(ctx context.Context, c config.Config, log logrus.FieldLogger, fn func(Trash, reclaim.TrashList) error) error {
	// The error of fn is kept apart, so that fn does not run again if the daemon stops meanwhile.
	failure, err := inDaemonOrHere(c, log, func(socket string) (failure, err error) {
		list, err := listTrash.Call(ctx, socket, admin.None{}, nil)
		if err != nil {
			return nil, err
		}
		return fn(daemonTrash{socket}, list), nil
	}, func(p *Passive) (failure, err error) {
		return fn(p.Reclaimer(), p.Reclaimer().ListTrash(ctx)), nil
	})
	return errors.Join(failure, err)
}
