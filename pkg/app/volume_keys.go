package app

import (
	"context"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
)

type keysMethod = admin.Method[keyring.Request, admin.Progress, []keyring.Outcome]

// Both methods have the same handler. Only moveKeys may have the fields From, To and Force, because
// an older daemon would ignore them and report success.
const (
	manageKeys keysMethod = "keys/manage"
	moveKeys   keysMethod = "keys/move"
)

func handleKeys(commands *admin.Server, volumes *controller.Service) {
	manageKeys.Handle(commands, volumes.Keys().Manage)
	moveKeys.Handle(commands, volumes.Keys().Manage)
}

// ManageKeys verifies, rewraps or replaces the encryption keys of volumes. It sends the request
// to the running daemon. If no daemon is running, ManageKeys does the work itself.
func ManageKeys(ctx context.Context, c config.Config, log logrus.FieldLogger, r keyring.Request, report func(admin.Progress)) ([]keyring.Outcome, error) {
	method := manageKeys
	if r.From != "" || r.To != "" || r.Force {
		method = moveKeys
	}
	return inDaemonOrHere(c, log,
		func(socket string) ([]keyring.Outcome, error) { return method.Call(ctx, socket, r, report) },
		func(p *Passive) ([]keyring.Outcome, error) { return p.Keys().Manage(ctx, r, report) })
}
