package report

import "time"

// Backup describes the backups of one volume. It is zero for a volume without a target.
type Backup struct {
	Target string `json:"target,omitempty"`
	// Since is when the volume got its target. Last is zero before its first backup.
	Since           time.Time `json:"since,omitzero"`
	Last            time.Time `json:"last,omitzero"`
	IntervalSeconds int64     `json:"intervalSeconds,omitempty"`
	// Ahead is the time of a backup that may have newer data than the volume, because a standby was promoted.
	Ahead time.Time `json:"ahead,omitzero"`
	// PolicyError is set if the stored policy is damaged. The other fields are then unknown.
	PolicyError string `json:"policyError,omitempty"`
}

// LastOrSince returns the time from which the volume has waited for a backup.
func (b Backup) LastOrSince() time.Time {
	if b.Last.IsZero() {
		return b.Since
	}
	return b.Last
}

// BackupTarget is the state of a backup target on this host. An empty text means success.
type BackupTarget struct {
	Name string
	// Failure and RetentionFailure are the errors of the last backup run and of the last removal of
	// old backups. Damage is the finding of the last verification.
	Failure, RetentionFailure, Damage string
	// Change is set if the repository is not the one in the restored keys.
	Change string `json:",omitempty"`
	// Incomplete names the files that the newest backup of a volume lacks, by the volume's UUID.
	Incomplete map[string]string
	// Unreadable names the ranges of a disk that its newest backup could not read, by the volume's UUID.
	Unreadable map[string]string `json:",omitempty"`
}
