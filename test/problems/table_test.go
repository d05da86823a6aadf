// Package problems tests that each view shows each problem.
package problems

import (
	"errors"
	"net/netip"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/cloning"
	"github.com/tarn-csi/tarn/pkg/monitoring"
	"github.com/tarn-csi/tarn/pkg/node/sweep"
	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakenode"
)

func init() { volume.AddProtocol(fakenode.CableProtocol) }

const day = 24 * time.Hour

var errCause = errors.New("the cause")

// state is a daemon that has the parts of all modes. Its volume has a protocol that no view names.
type state struct {
	cutOff, addressChange error

	stuck, notReady error
	operation       op.Running
	field           status.DriverField
	expires         time.Time
	machines        error
	keys            status.Keys
	unsaved         status.UnsavedKeys
	kms             kms.Status
	reconciled      report.Reconcile
	pool            report.Pool
	volume          report.Volume
	damage          status.Damage
	lost            status.Lost
	risk            status.Risk
	replica         report.Replica
	standby         status.Standby
	target          report.BackupTarget
	schedule        error
	cloning         cloning.Risk
	failover        status.Failover
	cluster         status.Cluster
	node            sweep.Stats
	paths           map[string][]string
	filesystems     map[string][]volume.Condition
	isolation       status.Isolation
	location        directory.Status
	host            status.FleetHost
	routed          status.FleetPool
	waiting         []status.WaitingClaim
}

// healthy returns a state that is just within each limit.
func healthy() *state {
	now := time.Now()
	return &state{
		expires: now.Add(91 * day), keys: status.Keys{}, kms: kms.Status{Name: "vault"}, target: report.BackupTarget{Name: "offsite"},
		reconciled: report.Reconcile{Ended: now, Unwanted: map[string]int{}},
		pool:       report.Pool{Name: "tank", State: "ONLINE", UsedBytes: 89, AvailableBytes: 11},
		volume:     report.Volume{Entry: report.Entry{ID: "tank/data", Protocol: "cable", Ephemeral: true, Owner: volume.Owner{Namespace: "shop", Pod: "web"}}},
		replica:    report.Replica{Pool: "tank", Role: report.RoleActive, Host: "b", Synced: now.Add(-2 * time.Hour), IntervalSeconds: 3600, HeldBytes: 2, AvailableBytes: 11},
		standby:    status.Standby{Host: "b", Pools: []string{"tank"}, Interval: time.Hour},
		damage:     status.Damage{Pool: "tank", Zpool: "vault"},
		risk:       status.Risk{Subject: "sync of vault/csi", Pool: "tank", Summary: "sync disabled", Cause: "the cause"},
		failover: status.Failover{
			Pool: "tank", Host: "a", Active: "a", Upkeep: status.Upkeep{Verified: now.Add(-34 * day)},
			Copies: []status.Copy{{Host: "a", Current: true}, {Host: "b", Current: true}},
		},
		cluster: status.Cluster{Active: "a", Members: []status.Member{{Name: "a"}, {Name: "b"}}, Fencing: status.Fencing{HasWatchdog: true}, Votes: status.Votes{Expected: 3, Witness: 1}},
		node:    sweep.Stats{Direct: map[string]int{"tank": 0}}, location: directory.Located,
		host: status.FleetHost{Server: "c:9806", Name: "c"}, routed: status.FleetPool{Name: "far", Status: directory.Located},
	}
}

func always[T any](value T) func() T { return func() T { return value } }

func (s *state) sources() monitoring.Sources {
	s.pool.Volumes, s.failover.Cluster = []report.Volume{s.volume}, &s.cluster
	if s.pool.Name != "" {
		s.reconciled.Pools = []report.Pool{s.pool}
	}
	return monitoring.Sources{
		Stuck: always(s.stuck), Ready: always(s.notReady), Children: always([]run.Child{}), Log: quiet.Logger(),
		Operations: map[string]func() []op.Running{"storage": always([]op.Running{s.operation})},
		CSIDriver:  always([]status.DriverField{s.field}), Certificate: always(status.Certificate{File: "tls.crt", Expires: s.expires, IsMissing: s.expires.IsZero()}), Machines: always(s.machines),
		CutOff: always(s.cutOff), AddressChange: always(s.addressChange), UnsavedKeys: always(s.unsaved),
		Keys: always(s.keys), KMS: always([]kms.Status{s.kms}), LastReconcile: always(s.reconciled), Backups: always([]report.BackupTarget{s.target}),
		Replicas: always([]report.Replica{s.replica}), Standby: s.standby, Failover: always(s.failover),
		Damage: always([]status.Damage{s.damage}), Lost: always(s.lost), WaitingClaims: always(s.waiting), Risks: always([]status.Risk{s.risk}), Filesystems: always(s.filesystems),
		Schedules: always(map[string]error{s.volume.ID: s.schedule}), Isolation: always(s.isolation), MissingPaths: always(s.paths),
		Cloning:   always(s.cloning),
		NodeStats: always(s.node), Locations: always(directory.Locations{{Pool: "tank", Protocol: "cable"}: {Status: s.location, Reason: "the cause"}}),
		Fleet: always(status.Fleet{IsLeader: true, Hosts: []status.FleetHost{s.host}, Pools: []status.FleetPool{s.routed}}), SearchHost: findNothing,
	}
}

// scope is the part of a daemon that has a problem.
type scope int

const (
	// ofHost is also shown by a router.
	ofHost scope = iota
	// ofPair is also shown by tarn ha status.
	ofPair
	// local is for the problems of nodes and routers.
	local
)

// row is a state with exactly one problem, or with none if reason is empty.
type row struct {
	reason   status.Reason
	severity status.Severity
	header   string
	scope    scope
	change   func(*state)
}

func (r row) sources() monitoring.Sources {
	s := healthy()
	r.change(s)
	return s.sources()
}

func ofVolume(reason status.Reason, severity volume.Severity) row {
	r := row{reason, critical, "1 volume inaccessible", ofHost, func(s *state) {
		s.volume.Conditions = []volume.Condition{{Severity: severity, Reason: string(reason), Message: "the cause"}}
	}}
	if severity == volume.Degraded {
		r.severity, r.header = warning, "1 volume degraded"
	}
	return r
}

func ofPool(reason status.Reason, severity volume.Severity) func(*state) {
	return func(s *state) {
		ofVolume(reason, severity).change(s)
		if s.pool.Condition = &s.volume.Conditions[0]; severity == volume.Inaccessible {
			s.pool.Err, s.reconciled.Err = errCause, errCause
		}
	}
}

func ofFilesystem(reasons ...string) func(*state) {
	return func(s *state) {
		s.filesystems = map[string][]volume.Condition{}
		for _, reason := range reasons {
			s.filesystems["tank/data"] = append(s.filesystems["tank/data"], volume.Condition{Reason: reason})
		}
	}
}

func ofKeys(reason status.Reason) row {
	return row{reason, critical, "CHAP keys unusable", ofHost, func(s *state) { s.keys[reason] = "the cause" }}
}

// oldCopy gives the host a copy that a sender has not updated for a day.
func oldCopy(sender string, isStandbyHost bool) func(*state) {
	return func(s *state) {
		s.replica, s.standby.IsHere = report.Replica{Pool: "tank", Role: report.RoleStandby, Host: sender, Synced: time.Now().Add(-day)}, isStandbyHost
	}
}

func clonesUnsafely(protocol string, nodes ...string) func(*state) {
	return func(s *state) {
		s.cloning = cloning.Risk{Message: "the cause", Advice: "the remedy"}
		s.volume.Protocol, s.volume.PublishedTo, s.volume.Export = protocol, nodes, report.ExportOpen
	}
}

// backedUp gives the volume a last backup of some age, and a target that it got a year ago.
func backedUp(interval, age time.Duration) func(*state) {
	return func(s *state) {
		s.volume.Backup = report.Backup{Target: "offsite", Since: time.Now().Add(-365 * day), Last: time.Now().Add(-age), IntervalSeconds: int64(interval.Seconds())}
	}
}

func lacksFiles(target, uuid string) func(*state) {
	return func(s *state) {
		backedUp(day, time.Hour)(s)
		s.volume.UUID, s.target.Name, s.target.Incomplete = "its UUID", target, map[string]string{uuid: "the cause"}
	}
}

func awaitsFirstBackup(since time.Duration) func(*state) {
	return func(s *state) {
		s.volume.Backup = report.Backup{Target: "offsite", Since: time.Now().Add(-since), IntervalSeconds: 3600}
	}
}

func overdue(change func(*state)) row {
	return row{"BackupOverdue", warning, "1 volume without a current backup", ofHost, change}
}

const critical, warning = status.Critical, status.Warning

// The reasons are written out, because users' scripts and alerts depend on their spelling.
var table = []row{
	{"", "good", "healthy", ofPair, func(*state) {}},
	{"", "good", "healthy", ofHost, oldCopy("the target of a migration", false)},
	{"", "good", "healthy", local, func(s *state) { s.location, s.node.Direct = directory.Unknown, nil }},
	{"", "good", "healthy", local, func(s *state) { s.pool.Name, s.reconciled.Err = "", errCause }},
	{"", "good", "healthy", ofHost, func(s *state) { s.reconciled.Lost = []report.Entry{{ID: "moved/data"}} }},
	{"", "good", "healthy", ofHost, func(s *state) { s.replica = report.Replica{Role: report.RoleStandby, Host: "b"} }},

	{"DaemonStuck", critical, "stuck", ofHost, func(s *state) { s.stuck = errCause }},
	{"NotReady", critical, "not ready", ofHost, func(s *state) { s.notReady = errCause }},
	{"OperationOverdue", critical, "1 operation overdue", ofHost, func(s *state) { s.operation.Overdue = true }},
	{"CSIDriverDiffers", warning, "CSIDriver differs", local, func(s *state) { s.field.Has = "false" }},
	{"CertificateMissing", critical, "no certificate", ofHost, func(s *state) { s.expires = time.Time{} }},
	{"MachineOutdated", warning, "machine outdated", ofHost, func(s *state) { s.machines = errors.New("cannot update storage-2") }},
	{"CertificateExpiring", warning, "certificate expires soon", ofHost, func(s *state) { s.expires = time.Now().Add(89 * day) }},
	{"CertificateExpired", critical, "certificate expired", ofHost, func(s *state) { s.expires = time.Now().Add(-time.Hour) }},
	ofKeys("MasterKeyMissing"), ofKeys("MasterKeyRefused"), ofKeys("KeyServiceUnavailable"),
	{"KeysNotSaved", warning, "keys not saved", ofHost, func(s *state) { s.unsaved.Save = errCause }},
	{"KeysNotSaved", warning, "keys changed since the last export", ofHost, func(s *state) { s.unsaved.Export = errCause }},
	{"KMSUnhealthy", warning, "KMS vault unhealthy", ofHost, func(s *state) { s.kms.Err = errCause }},
	{"ParentOpen", warning, "parent of pool tank open", ofHost, func(s *state) { s.pool.CloseErr = errors.New("it is not mounted") }},
	{"TrashKeyUnusable", warning, "1 deleted volume of pool tank at risk", ofHost, func(s *state) { s.pool.TrashWithoutKey = []string{"tank/data"} }},
	{"RelockPostponed", warning, "1 volume of pool tank not relocked", ofHost, func(s *state) { s.pool.PostponedRelocks = []string{"tank/data"} }},

	{"PoolDegraded", warning, "pool tank degraded", ofHost, ofPool("PoolDegraded", volume.Degraded)},
	{"DataAtRisk", warning, "pool tank has sync disabled", ofHost, func(s *state) { s.risk.Volumes = []string{"tank/data"} }},
	{"DataDamaged", critical, "pool tank damaged", ofHost, func(s *state) { s.damage.Volumes = []string{"tank/data"} }},
	{"DataDamaged", critical, "pool tank damaged", ofHost, func(s *state) { s.damage.Datasets = []string{"vault/home"} }},
	{"DataDamaged", critical, "pool tank damaged", ofHost, func(s *state) { s.damage.InMetadata = true }},
	{"DataDamaged", critical, "standby pool tank damaged", ofHost, func(s *state) { s.damage.IsStandby, s.damage.HasUnnamed = true, true }},
	{"PoolSuspended", critical, "pool tank unavailable", ofHost, ofPool("PoolSuspended", volume.Inaccessible)},
	{"PoolUnavailable", critical, "pool tank unavailable", ofHost, ofPool("PoolUnavailable", volume.Inaccessible)},
	{"PoolUnlisted", warning, "pool tank not listed", ofHost, func(s *state) { s.pool.Unlisted, s.reconciled.Err = errCause, errCause }},
	{"PoolNearlyFull", warning, "pool tank 91 % full", ofHost, func(s *state) { s.pool.UsedBytes, s.pool.AvailableBytes = 91, 9 }},
	{"TrashEvicted", warning, "trash of pool tank evicted", ofHost, func(s *state) { s.pool.Trash = report.Trash{Evicted: 1, Recent: make([]report.Eviction, 1)} }},
	{"ServerUnavailable", critical, "cable server unavailable", ofHost, ofVolume("ServerUnavailable", volume.Inaccessible).change},
	{"BlockCloningUnsafe", warning, "block cloning unsafe", ofHost, clonesUnsafely(volume.NFS, "worker-a")},
	{"", "good", "healthy", ofHost, clonesUnsafely(volume.NFS)},
	{"", "good", "healthy", ofHost, func(s *state) { clonesUnsafely(volume.NFS, "worker-a")(s); s.cloning.SparedPools = []string{"tank"} }},
	{"", "good", "healthy", ofHost, clonesUnsafely(volume.ISCSI, "worker-a")},
	{"ExportUnwanted", warning, "2 cable exports left over", ofHost, func(s *state) { s.reconciled.Unwanted["cable"] = 2 }},
	{"LastCheckFailed", warning, "last check failed", ofHost, func(s *state) { s.reconciled.Err = errCause }},
	{"ReconcileFailed", warning, "1 volume degraded", ofHost, func(s *state) { s.volume.Trouble = "the cause" }},
	{"DatasetMissing", critical, "1 volume missing", ofHost, func(s *state) { s.reconciled.Lost, s.volume.ID = []report.Entry{s.volume.Entry}, "tank/other" }},
	{"ClaimOnLostNode", warning, "shop/data waits on the lost node worker-1", local, func(s *state) {
		s.waiting = []status.WaitingClaim{{Claim: "shop/data", Node: "worker-1", Why: "the cause", Remedy: "the remedy"}}
	}},
	{"VolumeLost", critical, "1 claim without a volume", local, func(s *state) { s.lost.Claims = []string{"shop/data"} }},
	{"SnapshotLost", warning, "2 snapshots lost", local, func(s *state) { s.lost.Snapshots = []string{"shop/monday", "shop/tuesday"} }},
	ofVolume("PropertiesUnreadable", volume.Inaccessible),
	ofVolume("EncryptionKeyMissing", volume.Inaccessible),
	ofVolume("NotMounted", volume.Inaccessible),
	ofVolume("MountedElsewhere", volume.Inaccessible),
	ofVolume("CHAPPairMissing", volume.Inaccessible),
	ofVolume("NotExported", volume.Inaccessible),
	ofVolume("WrongDisk", volume.Inaccessible),
	ofVolume("ExportIncomplete", volume.Degraded),
	ofVolume("WritesAtRisk", volume.Degraded),
	ofVolume("WrappedKeyUnusable", volume.Degraded),

	{"ReplicationFailed", warning, "replication of pool tank fails", ofHost, func(s *state) { s.replica.Problem = "the cause" }},
	{"StandbyNeedsAttention", warning, "replication of pool tank needs attention", ofHost, func(s *state) { s.replica.Concerns = []string{"the cause"} }},
	{"StandbyStale", warning, "replication of pool tank is late", ofHost, func(s *state) { s.replica.Synced = time.Now().Add(-3 * time.Hour) }},
	{"StandbyHoldsSpace", warning, "replication of pool tank holds space", ofHost, func(s *state) { s.replica.HeldBytes = 3 }},
	{"StandbyNotRunning", warning, "replication of pool tank is late", ofHost, oldCopy("a", true)},
	{"StandbyNotRunning", warning, "replication of pool tank is late", ofHost, oldCopy("b", false)},

	{"", "good", "healthy", ofHost, backedUp(7*day, 8*day-time.Hour)},
	{"", "good", "healthy", ofHost, awaitsFirstBackup(110 * time.Minute)},
	overdue(backedUp(7*day, 8*day+time.Minute)), overdue(awaitsFirstBackup(121 * time.Minute)), overdue(backedUp(day, -30*day)),
	overdue(func(s *state) { s.volume.Backup.PolicyError = "the cause" }),
	{"LocalVolumeNearlyFull", warning, "1 volume nearly full under a local pod", ofHost, func(s *state) { s.volume.LocalSpace = &report.Space{SizeBytes: 100, AvailableBytes: 9} }},
	{"", "good", "healthy", ofHost, func(s *state) { s.volume.LocalSpace = &report.Space{SizeBytes: 100, AvailableBytes: 10} }},
	{"", "good", "healthy", ofHost, func(s *state) { s.volume.LocalSpace = &report.Space{SizeBytes: 1 << 40, AvailableBytes: 10 << 30} }},
	{"LocalWritesUnsaved", critical, "1 volume with unsaved writes", ofHost, func(s *state) { s.volume.UnsavedWrites = "the cause" }},
	{"ScheduleFailed", warning, "1 volume with a failing schedule", ofHost, func(s *state) { s.schedule = errCause }},
	{"BackupFailed", warning, "backup to offsite fails", ofHost, func(s *state) { s.target.Failure = "the cause" }},
	{"BackupRetentionFailed", warning, "backup target offsite not pruned", ofHost, func(s *state) { s.target.RetentionFailure = "the cause" }},
	{"BackupIncomplete", warning, "1 volume with an incomplete backup", ofHost, lacksFiles("offsite", "its UUID")},
	{"", "good", "healthy", ofHost, lacksFiles("former", "its UUID")},
	{"", "good", "healthy", ofHost, lacksFiles("offsite", "the UUID of a deleted volume")},
	{"DiskUnreadable", warning, "1 volume with unreadable blocks", ofHost, func(s *state) {
		lacksFiles("offsite", "its UUID")(s)
		s.target.Unreadable = s.target.Incomplete
	}},
	{"BackupAhead", warning, "1 volume behind a backup", ofHost, func(s *state) { s.volume.Backup.Ahead = time.Unix(1, 0) }},
	{"RestoreIncomplete", warning, "1 volume restored in part", ofHost, func(s *state) { s.volume.MissingFiles = "the cause" }},
	{"RepositoryChanged", critical, "backup target offsite has another repository", ofHost, func(s *state) { s.target.Change = "the cause" }},
	{"BackupDamaged", critical, "backup target offsite damaged", ofHost, func(s *state) { s.target.Damage = "the cause" }},

	{"FailoverUnknown", warning, "failover state unknown", ofPair, func(s *state) { s.failover.Err = errCause }},
	{"FailoverUnknown", warning, "failover state unknown", ofPair, func(s *state) { s.cluster = status.Cluster{Err: errCause} }},
	{"NoActiveHost", critical, "no active host", ofPair, func(s *state) { s.cluster.Active = "" }},
	{"PoolWaits", critical, "pool tank waits", ofPair, func(s *state) { s.failover.Waiting = "the cause" }},
	{"PoolNotRedundant", warning, "pool tank not redundant", ofPair, func(s *state) { s.failover.Copies[1].Current = false }},
	{"FailoverBlocked", warning, "failover blocked", ofPair, func(s *state) { s.cluster.Members[1].Obstacle = "the cause" }},
	{"ActiveHostUnfit", warning, "active host unfit", ofPair, func(s *state) { s.cluster.Members[0].Unfit = "the cause" }},
	{"StandbyUnfit", warning, "other host unfit", ofPair, func(s *state) { s.cluster.Members[1].Unfit = "the cause" }},
	{"FencingBroken", warning, "fencing broken", ofPair, func(s *state) { s.cluster.Fencing.HasWatchdog = false }},
	{"FencingDisabled", warning, "fencing disabled", ofPair, func(s *state) { s.cluster.Fencing.IsDisabled = true }},
	{"WitnessLost", warning, "witness lost", ofPair, func(s *state) { s.cluster.Votes.Witness = 0 }},
	{"WitnessVoteMissing", warning, "vote of the witness missing", ofPair, func(s *state) { s.cluster.Votes.WithoutWitness = []string{"b"} }},
	{"PoolAtRisk", warning, "fencing unreliable", ofPair, func(s *state) { s.cluster.Fencing.Risk = "the cause" }},
	{"PoolAtRisk", warning, "pool tank at risk", ofHost, func(s *state) { s.failover.Upkeep.OtherRisks = []string{"the cause"} }},
	{"VolatileWriteCache", warning, "pool tank at risk", ofHost, func(s *state) { s.failover.Upkeep.VolatileCaches, s.failover.Upkeep.CacheRisk = 1, "the cause" }},
	{"CopyDamaged", critical, "a copy of pool tank damaged", ofHost, func(s *state) { s.failover.Upkeep.Damage, s.cluster.Warnings = "the cause", []string{"the cause"} }},
	{"CopiesNotVerified", warning, "pool tank not verified", ofHost, func(s *state) { s.failover.Upkeep.Verified = time.Now().Add(-39 * day) }},

	{"IsolationFailed", critical, "pods not isolated", local, func(s *state) { s.isolation.Err = errCause }},
	{"IsolationBypassed", critical, "pod isolation bypassed", local, func(s *state) { s.isolation.Bypass = "the cause" }},
	{"IsolationHasExceptions", warning, "pod isolation has exceptions", local, func(s *state) { s.isolation.Allowed = make([]netip.Prefix, 1) }},
	{"MachineCutOff", warning, "machine cut off", local, func(s *state) { s.cutOff = errors.New("worker-1 has reached no storage host") }},
	{"NodeAddressChanged", critical, "node address changed", local, func(s *state) { s.addressChange = errors.New("192.0.2.20 is gone") }},
	{"PathsMissing", warning, "1 volume with a missing path", local, func(s *state) { s.paths = map[string][]string{"tank/data": {"192.0.2.11:3260"}} }},
	{"SessionsLost", critical, "1 disk session lost", local, func(s *state) { s.node.Lost = 1 }},
	{"FilesystemErrors", warning, "1 filesystem with errors", local, ofFilesystem("FilesystemErrors")},
	{"FilesystemFailed", critical, "1 filesystem failed", local, ofFilesystem("FilesystemReadOnly", "FilesystemErrors")},
	{"FilesystemFailed", critical, "1 filesystem failed", local, ofFilesystem("FilesystemShutDown")},
	{"PoolClaimedTwice", critical, "pool tank claimed twice", local, func(s *state) { s.location = directory.Conflict }},
	{"PoolNotServed", critical, "pool tank not served", local, func(s *state) { s.location = directory.Nowhere }},
	{"PoolNotReported", warning, "pool tank not reported", local, func(s *state) { s.location = directory.Unknown }},
	{"HostNotAnswering", critical, "host c does not answer", local, func(s *state) { s.host.Err = errCause }},
	{"PoolClaimedTwice", critical, "pool far claimed twice", local, func(s *state) { s.routed.Status, s.routed.Err = directory.Conflict, errCause }},
	{"PoolNotServed", critical, "pool far not served", local, func(s *state) { s.routed.Status, s.routed.Err = directory.Nowhere, errCause }},
	{"MasterKeyDiffers", critical, "pool far has another key", local, func(s *state) { s.routed.KeyErr = errCause }},
	{"PlacementUnbound", warning, "1 volume of pool far without a PersistentVolume", local, func(s *state) { s.routed.Unbound = []string{"pvc-1"} }},
}
