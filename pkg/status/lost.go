package status

import "github.com/tarn-csi/tarn/pkg/controller/report"

// Lost names the claims and VolumeSnapshots of the cluster whose data is missing from its pool.
type Lost struct{ Claims, Snapshots []string }

func (l Lost) examine() Results {
	claims, snapshots := len(l.Claims), len(l.Snapshots)
	return Results{
		rule("claims", when(claims > 0, VolumeLost, count(claims, "claim")+" without a volume",
			"the pool has no volume for the %s %s", plural(claims, "claim"), report.JoinNames(l.Claims))),
		rule("snapshots", when(snapshots > 0, SnapshotLost, count(snapshots, "snapshot")+" lost",
			"the pool has no snapshot for the %s %s", plural(snapshots, "VolumeSnapshot"), report.JoinNames(l.Snapshots))),
	}
}
