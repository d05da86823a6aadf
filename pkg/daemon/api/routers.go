package api

// routerCalls lists all that a router may call. Every other call is refused on the link.
//
// Before you add a call, compare it with "The router" in docs/security.md. A router's request may name pools, volumes
// and backups, but never a path or a program of the host.
var routerCalls = []string{
	string(GetInfo), string(GetSummary), string(GetReport), string(ListReplicas),
	string(ListNames), string(ListVolumes), string(ListSnapshots), string(ListPoolTrash), string(ListRecoverable),
	string(PlanRollback), string(ApplyRollback), string(Clone), string(Protect), string(TakeSnapshots), string(RestoreTrashed), string(DiscardTrashed),
	string(InitBackups), string(RunBackups), string(ListBackups), string(VerifyBackups), string(ForgetBackups),
	string(ChooseBackups), string(RestoreBackups), string(ChooseSalvage), string(SalvageBackups),
	string(FollowRestore), string(ReleaseRestore), string(CancelRestore),
	string(PlanReplacement), string(RestoreReplacement), string(ExchangeReplacement), string(CancelReplacement),
	string(GrowRestored), string(PlanDiscard), string(DiscardCopy),
	string(ReadSnapshotFiles), string(ReadBackupFiles),
	string(TakeOver),
}
