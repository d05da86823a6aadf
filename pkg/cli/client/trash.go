package client

import (
	"context"
	"errors"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/trash"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
)

// Trash restores or destroys deleted volumes. trash.Bin documents the methods.
type Trash interface {
	Restore(context.Context, report.TrashEntry) (trash.Restored, error)
	Discard(context.Context, report.TrashEntry) error
}

// daemonTrash implements Trash by calling the running daemon over its socket.
type daemonTrash struct{ socket string }

func (d daemonTrash) Restore(ctx context.Context, e report.TrashEntry) (trash.Restored, error) {
	return api.RestoreTrashed.Call(ctx, d.socket, e, nil)
}

func (d daemonTrash) Discard(ctx context.Context, e report.TrashEntry) error {
	_, err := api.DiscardTrashed.Call(ctx, d.socket, e, nil)
	return err
}

// WithTrash calls fn with a Trash and the list of deleted volumes. The Trash calls the running
// daemon. If no daemon is running, the Trash works on the pools directly.
func WithTrash(ctx context.Context, c config.Config, log logrus.FieldLogger, fn func(Trash, trash.Contents) error) error {
	// Return fn's error as the result. As an error, it would repeat fn if the daemon stops during fn.
	fnErr, err := inDaemonOrHere(c, log, func(socket string) (fnErr, err error) {
		list, err := api.ListTrash.Call(ctx, socket, admin.None{}, nil)
		if err != nil {
			return nil, err
		}
		return fn(daemonTrash{socket}, list), nil
	}, func(p *Passive) (fnErr, err error) {
		return fn(p.Trash(), p.Trash().List(ctx)), nil
	})
	return errors.Join(fnErr, err)
}
