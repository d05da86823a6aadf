package monitoring

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/report"
)

var (
	volumeLabels = []string{"pool", "volume", "namespace", "claim"}

	volumeReads         = desc("tarn_volume_reads_total", "Read operations of the volume.", volumeLabels...)
	volumeWrites        = desc("tarn_volume_writes_total", "Write operations of the volume.", volumeLabels...)
	volumeReadBytes     = desc("tarn_volume_read_bytes_total", "Bytes read from the volume.", volumeLabels...)
	volumeWrittenBytes  = desc("tarn_volume_written_bytes_total", "Bytes written to the volume.", volumeLabels...)
	volumeUsedBytes     = desc("tarn_volume_used_bytes", "Space of the volume's data, snapshots and reservation.", volumeLabels...)
	volumeSnapshotBytes = desc("tarn_volume_snapshot_bytes", "Space that destroying all snapshots of the volume would free.", volumeLabels...)

	volumesOmitted = desc("tarn_volume_metrics_omitted", "Volumes that have no metrics of their own because of volumeMetricsLimit.")
	volumesCurrent = desc("tarn_volume_metrics_current", "1 if the volumes and the counters of all pools could be read.")
)

// volumeUsage emits the metrics of single volumes.
func (s sink) volumeUsage(from Sources) {
	u := from.Totals(context.Background()) // a collector has no context, and the meter limits its wait
	list, omitted := limitVolumes(u.Volumes, from.LastReconcile(), from.VolumeMetricsLimit)
	s.gauge(volumesOmitted, float64(omitted))
	s.gauge(volumesCurrent, boolValue(u.Err == nil))
	backups := lastBackups(from.LastReconcile())
	for _, v := range list {
		pool, _, _ := strings.Cut(v.ID, "/")
		labels := []string{pool, v.ID, v.Owner.Namespace, v.Owner.Claim}
		s.gauge(volumeUsedBytes, float64(v.UsedBytes), labels...)
		s.gauge(volumeSnapshotBytes, float64(v.SnapshotBytes), labels...)
		if last, hasTarget := backups[v.ID]; hasTarget {
			s.gauge(volumeBackup, timestamp(last), labels...)
		}
		if t := v.Totals; t != nil {
			s.counter(volumeReads, t.Reads, labels...)
			s.counter(volumeWrites, t.Writes, labels...)
			s.counter(volumeReadBytes, t.ReadBytes, labels...)
			s.counter(volumeWrittenBytes, t.WrittenBytes, labels...)
		}
	}
}

// limitVolumes prefers published volumes, and among them the oldest. A choice by load would change
// with each scrape, and so create more series than the limit allows.
func limitVolumes(list []report.VolumeUsage, r report.Reconcile, limit int) (kept []report.VolumeUsage, omitted int) {
	rank := map[string]int{}
	for _, p := range r.Pools {
		for _, v := range p.Volumes {
			if v.Published() {
				rank[v.ID] = -1
			}
		}
	}
	slices.SortFunc(list, func(a, b report.VolumeUsage) int {
		return cmp.Or(cmp.Compare(rank[a.ID], rank[b.ID]), a.Created.Compare(b.Created), cmp.Compare(a.ID, b.ID))
	})
	// A listing has an ID twice if the volume was recreated meanwhile. Equal series would fail the scrape.
	seen := map[string]bool{}
	list = slices.DeleteFunc(list, func(v report.VolumeUsage) bool {
		isRepeated := seen[v.ID]
		seen[v.ID] = true
		return isRepeated
	})
	return atMost(list, limit)
}
