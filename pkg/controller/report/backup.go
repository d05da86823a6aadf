package report

// BackupTarget is the state of a backup target on this host. An empty text means success.
type BackupTarget struct {
	Name string
	// Failure and RetentionFailure are the errors of the last backup run and of the last removal of
	// old backups. Damage is the finding of the last verification.
	Failure, RetentionFailure, Damage string
}
