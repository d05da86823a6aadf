package api

import (
	"cmp"

	"github.com/tarn-csi/tarn/pkg/base/admin"
)

// aliases has the second name of a call on the admin socket. Version 0.4.0 has only these names, and the commands
// of version 0.5.0 use both. A new call needs no alias.
var aliases = map[string]string{
	string(ListReplicas):   "pool/status",
	string(PlanRollback):   "rollback/plan",
	string(ApplyRollback):  "rollback/apply",
	string(Clone):          "volumes/clone",
	string(Protect):        "volumes/protect",
	string(RestoreTrashed): "trash/restore",
	string(DiscardTrashed): "trash/discard",
	string(InitBackups):    "backup/init",
	string(RunBackups):     "backup/run",
	string(ListBackups):    "backup/list",
	string(VerifyBackups):  "backup/verify",
	string(ForgetBackups):  "backup/forget",
	string(RestoreBackups): "backup/restore",
	string(SalvageBackups): "backup/salvage",
}

// Oldest returns a call under the name that the most versions of the daemon answer on the admin socket.
// Do not use it for a restore with a key, which an older daemon would ignore.
func Oldest[Request, Report, Result any](m admin.Method[Request, Report, Result]) admin.Method[Request, Report, Result] {
	return admin.Method[Request, Report, Result](cmp.Or(aliases[string(m)], string(m)))
}
