package schedule

import (
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/retention"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// series is a volume with its scheduled snapshots.
type series struct {
	zfs.Dataset
	rule retention.Rule
	// times identifies the snapshots in the order of their creation. It omits those that have expired.
	times []time.Time
	// writtenBytes counts the changes from the newest of them to the volume's newest snapshot of any kind.
	writtenBytes int64
	// savepoints have the names of scheduled snapshots, but expire by themselves.
	savepoints record.Savepoints
}

// groupTimeline returns the series of each dataset of a timeline, by name.
func groupTimeline(timeline []zfs.Dataset) map[string]series {
	all := map[string]series{}
	for _, d := range timeline { // a promoted clone follows its older snapshots
		if _, _, isSnapshot := zfs.CutSnapshot(d.Name); !isSnapshot {
			all[d.Name] = series{savepoints: record.ReadSavepoints(d)}
		}
	}
	for _, d := range timeline {
		name, short, isSnapshot := zfs.CutSnapshot(d.Name)
		s := all[name]
		deferred, _ := d.Value("defer_destroy")
		switch at, isScheduled := record.ScheduledTime(short); {
		case !isSnapshot:
			policy, _, _ := record.ReadPolicy(d) // a damaged policy takes and expires nothing, and is reported elsewhere
			s.Dataset, s.rule = d, policy.Snapshots
		case isScheduled && deferred != "on" && !s.savepoints.Has(short):
			s.times, s.writtenBytes = append(s.times, at), 0
		default:
			s.writtenBytes += d.Bytes("written")
		}
		all[name] = s
	}
	return all
}

// needsSnapshot reports whether the period lacks a snapshot, and the volume differs from the last one. Even
// a deletion writes metadata. ZFS omits the open transaction group, so that counts for the next period.
func (s *series) needsSnapshot(now time.Time) bool {
	if len(s.times) == 0 {
		return true
	}
	isNewPeriod := s.rule.IsDue(s.times[len(s.times)-1], now)
	hasChanged := s.writtenBytes+s.Bytes("written") > 0
	return isNewPeriod && hasChanged
}

func (s *series) snapshotAt(t time.Time) string { return s.Name + "@" + record.ScheduledName(t) }

// expired returns the full names of the snapshots that the rule does not keep.
func (s *series) expired() (names []string) {
	for i, keep := range s.rule.Keep(s.times) {
		if !keep {
			names = append(names, s.snapshotAt(s.times[i]))
		}
	}
	return names
}
