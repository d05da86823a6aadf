package client

import (
	"context"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
)

// ManageKeys verifies, rewraps or replaces the encryption keys of volumes. It sends the request
// to the running daemon. If no daemon is running, ManageKeys does the work itself.
func ManageKeys(ctx context.Context, c config.Config, log logrus.FieldLogger, r keyring.Request, report func(admin.Progress)) ([]keyring.Outcome, error) {
	method := api.ManageKeys
	if r.From != "" || r.To != "" || r.Force {
		method = api.MoveKeys
	}
	return inDaemonOrHere(c, log,
		func(socket string) ([]keyring.Outcome, error) { return method.Call(ctx, socket, r, report) },
		func(p *Passive) ([]keyring.Outcome, error) { return p.Keys().Manage(ctx, r, report) })
}
