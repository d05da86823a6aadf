package api

import (
	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
)

type keysMethod = admin.Method[keyring.Request, admin.Progress, []keyring.Outcome]

// Both methods have the same handler. Only MoveKeys may have the fields From, To and Force, because
// an older daemon would ignore them and report success.
const (
	ManageKeys keysMethod = "keys/manage"
	MoveKeys   keysMethod = "keys/move"
)

// HandleKeys registers the calls of `tarn keys`.
func HandleKeys(commands *admin.Server, volumes *controller.Service) {
	ManageKeys.Handle(commands, volumes.Keys().Manage)
	MoveKeys.Handle(commands, volumes.Keys().Manage)
}
