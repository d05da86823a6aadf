package monitoring

import (
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/report"
)

var (
	oldestBackup  = desc("tarn_backup_oldest_timestamp_seconds", "Oldest of the volumes' last backups. A volume without a backup counts from when it got its target.", "pool", "target")
	volumeBackup  = desc("tarn_volume_backup_timestamp_seconds", "Time of the volume's last backup, or 0 before the first.", volumeLabels...)
	withoutBackup = desc("tarn_volumes_without_backup", "Volumes that have no backup target, or no backup yet. Ephemeral volumes do not count.", "pool")
)

// LacksBackup reports whether a volume has no backup target, or no backup yet. An ephemeral volume needs no backup.
func LacksBackup(e report.Entry) bool { return !e.Ephemeral && e.Backup.Last.IsZero() }

func (s sink) backups(r report.Reconcile) {
	for _, p := range r.Pools {
		oldest, lacking := map[string]time.Time{}, 0
		for _, v := range p.Volumes {
			if LacksBackup(v.Entry) {
				lacking++
			}
			b := v.Backup
			if at, isKnown := oldest[b.Target]; b.Target != "" && (!isKnown || b.LastOrSince().Before(at)) {
				oldest[b.Target] = b.LastOrSince()
			}
		}
		s.gauge(withoutBackup, float64(lacking), p.Name)
		for target, at := range oldest {
			s.gauge(oldestBackup, timestamp(at), p.Name, target)
		}
	}
}

// lastBackups has an entry for the ID of each volume with a backup target.
func lastBackups(r report.Reconcile) map[string]time.Time {
	last := map[string]time.Time{}
	for _, p := range r.Pools {
		for _, v := range p.Volumes {
			if v.Backup.Target != "" {
				last[v.ID] = v.Backup.Last
			}
		}
	}
	return last
}
