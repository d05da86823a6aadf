package monitoring

import (
	"maps"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/node/sweep"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// stateCollector converts Sources to metrics on each scrape.
type stateCollector struct{ Sources }

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, labels, nil)
}

var (
	ready   = desc("tarn_ready", "1 if the driver is ready, as reported by Probe and /readyz.")
	healthy = desc("tarn_healthy", "1 if no background loop is stuck, as reported by /healthz.")

	csiDriverDiffers = desc("tarn_csidriver_differs", "1 if this CSIDriver field differs from the value that the driver requires.", "field")

	childrenRunning = desc("tarn_children_running", "Running child processes.", "tool", "verb")
	childOldest     = desc("tarn_child_oldest_seconds", "Age of the oldest running child process.", "tool", "verb")

	operationsRunning = desc("tarn_operations_running", "Running operations, including those that hold no lock.", "service")
	operationsOverdue = desc("tarn_operations_overdue", "Operations that have exceeded their timeout and still hold their locks.", "service")
	locksHeld         = desc("tarn_locks_held", "Operations that hold locks of volumes, snapshots or paths.", "service")
	lockOldest        = desc("tarn_lock_oldest_seconds", "Age of the oldest operation that holds a lock, or 0 if no lock is held.", "service")

	poolUsable      = desc("tarn_pool_usable", "1 if the pool was usable in the last reconcile.", "pool")
	poolListed      = desc("tarn_pool_listed", "1 if the last reconcile could list the pool. Otherwise its volume metrics are stale.", "pool")
	poolUsed        = desc("tarn_pool_used_bytes", "Bytes used by the parent dataset, including reservations.", "pool")
	poolAvailable   = desc("tarn_pool_available_bytes", "Bytes that can still be written below the parent dataset.", "pool")
	tombstones      = desc("tarn_deleted_volumes", "Deleted volumes that snapshots or clones still need.", "pool")
	volumes         = desc("tarn_volumes", "Number of volumes.", "pool", "protocol")
	volumeBytes     = desc("tarn_volume_bytes", "Total provisioned size of the volumes.", "pool", "protocol")
	snapshots       = desc("tarn_snapshots", "Available snapshots, including those of deleted volumes.", "pool", "protocol")
	conditions      = desc("tarn_volume_conditions", "Volumes with an abnormal condition, by severity and reason.", "pool", "severity", "reason")
	exportsWanted   = desc("tarn_exports_wanted", "Volumes that should be exported according to their ZFS properties.", "pool", "protocol")
	exportsSeen     = desc("tarn_exports_seen", "Volumes that the kernel exports to every node they are published to.", "pool", "protocol")
	exportsUnwanted = desc("tarn_exports_unwanted", "Orphaned exports that could not be removed.", "protocol")
	sessions        = desc("tarn_sessions", "iSCSI initiators that are logged in to volumes of the pool.", "pool")

	trashVolumes   = desc("tarn_trash_volumes", "Deleted volumes that can be restored.", "pool")
	trashBytes     = desc("tarn_trash_freeable_bytes", "Bytes that emptying the trash would free.", "pool")
	trashEvictions = desc("tarn_trash_evictions_total", "Deleted volumes and snapshots of rebinds that were destroyed early because the pool needed the space.", "pool")

	reconciles        = desc("tarn_reconcile_rounds_total", "Completed reconciles.")
	reconcilesFailed  = desc("tarn_reconcile_failures_total", "Reconciles that found an unusable pool, NFS server or iSCSI server.")
	repairs           = desc("tarn_reconcile_repairs_total", "Exports that a reconcile created or repaired (export) or removed (unwanted).", "kind")
	reconcileDuration = desc("tarn_reconcile_duration_seconds", "Duration of the last reconcile.")
	reconcileEnd      = desc("tarn_reconcile_end_timestamp_seconds", "End time of the last reconcile, or 0 before the first.")

	sweeps        = desc("tarn_sweep_rounds_total", "Completed sweeps for orphaned iSCSI sessions on this node.")
	sweepsFailed  = desc("tarn_sweep_failures_total", "Sweeps that could not read the node's state.")
	sweepsRemoved = desc("tarn_sweep_removed_total", "Orphaned iSCSI targets whose sessions or records a sweep removed.")
	sweepEnd      = desc("tarn_sweep_end_timestamp_seconds", "End time of the last sweep, or 0 before the first.")
	staged        = desc("tarn_node_volumes_staged", "Volumes that are staged on this node.", "protocol")
	nodeSessions  = desc("tarn_node_sessions", "iSCSI and NVMe sessions of this node with targets of this instance, by state: up, lost.", "state")
	direct        = desc("tarn_node_volumes_direct", "Staged volumes that cannot follow their pool to another host.", "pool")
	location      = desc("tarn_node_pool_location", "1 for the status of the pool's location: located, nowhere, unknown, conflict.", "pool", "protocol", "status")
	orphans       = desc("tarn_node_orphans", "iSCSI targets without a stage record in the last sweep.")

	trims        = desc("tarn_node_trims_total", "Filesystems that this node has trimmed, by result: ok, failed.", "result")
	trimmedBytes = desc("tarn_node_trimmed_bytes_total", "Free space that trims have discarded, including space that was discarded before.")
)

// Describe implements prometheus.Collector.
func (s stateCollector) Describe(to chan<- *prometheus.Desc) {
	for _, d := range descs() {
		to <- d
	}
}

// descs returns the descriptors of all metrics that Collect can emit.
func descs() []*prometheus.Desc {
	return []*prometheus.Desc{
		problems, ready, healthy, csiDriverDiffers, childrenRunning, childOldest, operationsRunning, operationsOverdue, locksHeld, lockOldest,
		directoryServed, directorySubscribers, haActive, haCurrentCopies,
		poolUsable, poolListed, poolUsed, poolAvailable, tombstones, volumes, volumeBytes, snapshots, conditions, exportsWanted, exportsSeen, exportsUnwanted, sessions,
		trashVolumes, trashBytes, trashEvictions, oldestBackup, volumeBackup, withoutBackup,
		volumeReads, volumeWrites, volumeReadBytes, volumeWrittenBytes, volumeUsedBytes, volumeSnapshotBytes, volumesOmitted, volumesCurrent,
		kmsHealthy, kmsStatusAge, kmsKey, encryptedVolumes, lockedVolumes,
		reconciles, reconcilesFailed, repairs, reconcileDuration, reconcileEnd, sweeps, sweepsFailed, sweepsRemoved, sweepEnd, staged, nodeSessions, orphans,
		direct, location, trims, trimmedBytes,
		routerHostUp, routerLeader, routerLocation, routerUnbound,
	}
}

// Collect implements prometheus.Collector.
func (s stateCollector) Collect(to chan<- prometheus.Metric) {
	out := sink(to)
	out.problems(s.State().Examine(time.Now()))
	if s.Ready != nil {
		out.gauge(ready, boolValue(s.Ready() == nil))
	}
	if s.Stuck != nil {
		out.gauge(healthy, boolValue(s.Stuck() == nil))
	}
	if s.Fleet != nil {
		out.fleet(s.Fleet())
	}
	if s.CSIDriver != nil && (s.Fleet == nil || s.Fleet().IsLeader) {
		for _, f := range s.CSIDriver() {
			out.gauge(csiDriverDiffers, boolValue(!f.IsCompatible()), f.Name)
		}
	}
	if s.Children != nil {
		out.children(s.Children())
	}
	for service, operations := range s.Operations {
		out.operations(service, operations())
	}
	if s.LastReconcile != nil {
		out.reconcile(s.LastReconcile())
		out.backups(s.LastReconcile())
	}
	if s.LastReconcile != nil && s.VolumeMetricsLimit > 0 {
		out.volumeUsage(s.Sources)
	}
	if s.DirectoryServer != nil {
		out.directoryServer(s.DirectoryServer())
	}
	if s.Replicas != nil {
		out.replicas(s.Replicas())
	}
	if s.Failover != nil {
		out.failover(s.Failover())
	}
	if s.KMS != nil {
		out.plugins(s.KMS())
	}
	if s.NodeStats != nil {
		out.nodeStats(s.NodeStats())
	}
	if s.Trims != nil {
		t := s.Trims()
		out.counter(trims, t.Trimmed, "ok")
		out.counter(trims, t.Failed, "failed")
		out.counter(trimmedBytes, t.Bytes)
	}
	if s.Locations != nil {
		out.locations(s.Locations())
		for pool, count := range s.NodeStats().Direct {
			out.gauge(direct, float64(count), pool)
		}
	}
}

// sink receives the metrics of one scrape.
type sink chan<- prometheus.Metric

func (s sink) gauge(d *prometheus.Desc, value float64, labels ...string) {
	s <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
}

func (s sink) counter(d *prometheus.Desc, value uint64, labels ...string) {
	s <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(value), labels...)
}

var locationStatuses = []directory.Status{directory.Located, directory.Nowhere, directory.Unknown, directory.Conflict}

func (s sink) locations(all directory.Locations) {
	for key, l := range all {
		for _, status := range locationStatuses {
			s.gauge(location, boolValue(l.Status == status), key.Pool, key.Protocol, string(status))
		}
	}
}

func boolValue(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// secondsSince returns the seconds elapsed since t, or 0 if t is zero.
func secondsSince(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return time.Since(t).Seconds()
}

func timestamp(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return float64(t.UnixMilli()) / 1000
}

func (s sink) children(list []run.Child) {
	counts := map[[2]string]int{}
	for _, c := range list { // the oldest first
		tool, verb := c.Kind()
		kind := [2]string{tool, verb}
		if counts[kind]++; counts[kind] == 1 {
			s.gauge(childOldest, secondsSince(c.Since), tool, verb)
		}
	}
	for kind, n := range counts {
		s.gauge(childrenRunning, float64(n), kind[:]...)
	}
}

func (s sink) operations(service string, list []op.Running) {
	var overdue, held int
	var oldest time.Time
	for _, r := range list {
		if r.Overdue {
			overdue++
		}
		if len(r.Keys) == 0 {
			continue
		}
		if held++; held == 1 {
			oldest = r.Since
		}
	}
	s.gauge(operationsRunning, float64(len(list)), service)
	s.gauge(operationsOverdue, float64(overdue), service)
	s.gauge(locksHeld, float64(held), service)
	s.gauge(lockOldest, secondsSince(oldest), service)
}

func (s sink) reconcile(r report.Reconcile) {
	s.counter(reconciles, r.Passes)
	s.counter(reconcilesFailed, r.Failed)
	for _, kind := range []report.Repair{report.RepairedExport, report.RemovedExport} {
		s.counter(repairs, r.Repairs[kind], string(kind))
	}
	s.gauge(reconcileDuration, r.Took.Seconds())
	s.gauge(reconcileEnd, timestamp(r.Ended))
	for protocol, n := range r.Unwanted {
		s.gauge(exportsUnwanted, float64(n), protocol)
	}
	for _, p := range r.Pools {
		s.pool(p)
		s.encryption(p)
	}
}

func (s sink) pool(p report.Pool) {
	s.gauge(poolUsable, boolValue(p.Err == nil), p.Name)
	s.gauge(poolListed, boolValue(p.Err == nil && p.Unlisted == nil), p.Name)
	s.gauge(poolUsed, float64(p.UsedBytes), p.Name)
	s.gauge(poolAvailable, float64(p.AvailableBytes), p.Name)
	s.gauge(tombstones, float64(p.Deleted), p.Name)
	s.gauge(trashVolumes, float64(p.Trash.Volumes), p.Name)
	s.gauge(trashBytes, float64(p.Trash.FreeableBytes+p.Trash.GuardedBytes), p.Name)
	s.counter(trashEvictions, p.Trash.Evicted, p.Name)

	type count struct{ all, published, exported, bytes int64 }
	byProtocol := map[string]*count{}
	for _, protocol := range volume.Protocols() {
		if !volume.ProtocolNamed(protocol).IsOptional || p.Snapshots[protocol] > 0 {
			byProtocol[protocol] = &count{}
		}
	}
	troubles := map[[2]string]int{}
	var loggedIn int
	for _, v := range p.Volumes {
		c := byProtocol[protocolOf(v)]
		if c == nil {
			c = &count{}
			byProtocol[protocolOf(v)] = c
		}
		c.all++
		c.bytes += v.SizeBytes
		if v.Published() {
			c.published++
		}
		if v.Exported() {
			c.exported++
		}
		loggedIn += v.Sessions
		for _, condition := range v.Conditions {
			troubles[[2]string{condition.Severity.String(), condition.Reason}]++
		}
	}
	for protocol, c := range byProtocol {
		s.gauge(volumes, float64(c.all), p.Name, protocol)
		s.gauge(volumeBytes, float64(c.bytes), p.Name, protocol)
		s.gauge(exportsWanted, float64(c.published), p.Name, protocol)
		s.gauge(exportsSeen, float64(c.exported), p.Name, protocol)
	}
	for _, protocol := range slices.Sorted(maps.Keys(byProtocol)) {
		s.gauge(snapshots, float64(p.Snapshots[protocol]), p.Name, protocol)
	}
	for labels, n := range troubles {
		s.gauge(conditions, float64(n), p.Name, labels[0], labels[1])
	}
	s.gauge(sessions, float64(loggedIn), p.Name)
}

// protocolOf returns the value of the protocol label for a volume. The protocol comes from a
// ZFS property, which can contain any text if it is corrupt. All unknown protocols are
// reported as run.Other, to limit the number of time series.
func protocolOf(v report.Volume) string {
	if volume.ProtocolNamed(v.Protocol).Name != "" {
		return v.Protocol
	}
	return run.Other
}

func (s sink) nodeStats(t sweep.Stats) {
	s.counter(sweeps, t.Sweeps)
	s.counter(sweepsFailed, t.Failed)
	s.counter(sweepsRemoved, t.Removed)
	s.gauge(sweepEnd, timestamp(t.Ended))
	for protocol, n := range t.Staged {
		s.gauge(staged, float64(n), protocol)
	}
	s.gauge(nodeSessions, float64(t.Sessions-t.Lost), "up")
	s.gauge(nodeSessions, float64(t.Lost), "lost")
	s.gauge(orphans, float64(t.Orphans))
}
