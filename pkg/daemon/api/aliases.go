package api

// aliases has the names under which the commands of version 0.6.0 make their calls on the admin socket.
// A new call needs no alias.
var aliases = map[string]string{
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
