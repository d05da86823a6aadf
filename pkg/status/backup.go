package status

import (
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/report"
)

// maxBackupGrace limits the time that a backup may take after it has become due.
const maxBackupGrace = 24 * time.Hour

// IsBackupOverdue reports whether a volume lacks the backup that its policy requires. A time far in
// the future counts too, because it would hide each later failure.
func IsBackupOverdue(b report.Backup, now time.Time) bool {
	interval := time.Duration(b.IntervalSeconds) * time.Second
	return b.PolicyError != "" || b.Target != "" && now.Sub(b.LastOrSince()).Abs() > interval+min(interval, maxBackupGrace)
}

func examineBackups(targets []report.BackupTarget, r *report.Reconcile, now time.Time) (l Results) {
	byName := map[string]report.BackupTarget{}
	for _, t := range targets {
		byName[t.Name] = t
		name := "backup target " + t.Name
		l = append(l,
			rule(name, when(t.Damage != "", BackupDamaged, name+" damaged", "%s", t.Damage)),
			rule(name, when(t.Change != "", RepositoryChanged, name+" has another repository", "%s", t.Change)),
			rule(name, when(t.Failure != "", BackupFailed, "backup to "+t.Name+" fails", "%s", t.Failure)),
			rule(name, when(t.RetentionFailure != "", BackupRetentionFailed, name+" not pruned", "%s", t.RetentionFailure)))
	}
	if r == nil {
		return l
	}
	for _, p := range r.Pools {
		for i := range p.Volumes {
			e := &p.Volumes[i].Entry
			if e.Backup != (report.Backup{}) {
				l = append(l, examineBackup(e, byName[e.Backup.Target], now).unknownIf(isInaccessible(p)))
			}
			if !e.Backup.Ahead.IsZero() {
				l = append(l, examineAhead(e))
			}
			if e.MissingFiles != "" {
				restored := rule("volume "+e.ID, when(true, RestoreIncomplete, "restored in part", "volume %s was restored without %s", e.ID, e.MissingFiles))
				restored.Volume = e
				l = append(l, restored)
			}
		}
	}
	return l
}

// examineBackup uses no condition of the volume, because that would make its CSI health abnormal.
func examineBackup(e *report.Entry, t report.BackupTarget, now time.Time) Result {
	const summary = "without a current backup"
	b, incomplete, unreadable := e.Backup, t.Incomplete[e.UUID], t.Unreadable[e.UUID]
	isOverdue, since := IsBackupOverdue(b, now), b.LastOrSince().UTC().Format(time.RFC3339)
	r := rule("volume "+e.ID,
		when(b.PolicyError != "", BackupOverdue, summary, "volume %s gets no backups or scheduled snapshots: %s", e.ID, b.PolicyError),
		when(unreadable != "", DiskUnreadable, "with unreadable blocks", "%s", unreadable),
		when(incomplete != "", BackupIncomplete, "with an incomplete backup", "%s", incomplete),
		when(isOverdue && b.Last.IsZero(), BackupOverdue, summary, "volume %s has waited for its first backup to %s since %s", e.ID, b.Target, since),
		when(isOverdue, BackupOverdue, summary, "the last backup of volume %s to %s is from %s", e.ID, b.Target, since))
	if r.Volume = e; b.PolicyError != "" {
		r.Advice = ""
	}
	return r
}

func examineAhead(e *report.Entry) Result {
	r := rule("volume "+e.ID, when(true, BackupAhead, "behind a backup", "volume %s has the data of a promoted standby, and the lost host's backup of %s may be newer",
		e.ID, e.Backup.Ahead.UTC().Format(time.RFC3339)))
	r.Volume = e
	return r
}
