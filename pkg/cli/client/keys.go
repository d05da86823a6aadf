package client

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
)

// ManageKeys verifies, rewraps or replaces the encryption keys of volumes. It sends the request
// to the running daemon. If no daemon is running, ManageKeys does the work itself.
func ManageKeys(ctx context.Context, c config.Config, r keyring.Request, report func(admin.Progress)) ([]keyring.Outcome, error) {
	method := api.ManageKeys
	if r.From != "" || r.To != "" || r.Force {
		method = api.MoveKeys
	}
	h := &Hosts{Config: c}
	outcomes, err := Call(ctx, h, method, r, report)
	return outcomes, errors.Join(err, h.Close())
}
