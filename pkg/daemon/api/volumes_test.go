package api

import (
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/report"
)

func TestAStandbyCountsAfterACompleteRound(t *testing.T) {
	synced := time.Unix(1000, 0)
	round := []report.SnapshotEntry{{Kind: report.KindRound}}
	for name, c := range map[string]struct {
		created   int64
		snapshots []report.SnapshotEntry
		synced    time.Time
		counts    bool
	}{
		"copied":                         {900, round, synced, true},
		"in its first transfer":          {1100, round, synced, false},
		"adopted since the round":        {900, nil, synced, false},
		"adopted, in its first transfer": {900, []report.SnapshotEntry{{Kind: report.KindRound, Created: synced.Add(time.Minute)}}, synced, false},
		"in the first round":             {900, round, time.Time{}, false},
	} {
		v := withCopies(report.Entry{Created: time.Unix(c.created, 0)}, c.snapshots, report.Replica{Host: "b", Synced: c.synced})
		if v.StandbyTime.IsZero() == c.counts || v.LastSnapshot != nil {
			t.Errorf("%s: standby of %v, snapshot %v", name, v.StandbyTime, v.LastSnapshot)
		}
	}
}
