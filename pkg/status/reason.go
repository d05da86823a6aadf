package status

import (
	"maps"
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/report"
)

// Reason names a kind of problem in events, metrics and JSON, so its values never change. The conditions
// of package report are reasons too. docs/monitoring.md explains all of them.
type Reason string

// The reasons about the daemon.
const (
	DaemonStuck           Reason = "DaemonStuck"
	NotReady              Reason = "NotReady"
	OperationOverdue      Reason = "OperationOverdue"
	CSIDriverDiffers      Reason = "CSIDriverDiffers"
	CertificateExpiring   Reason = "CertificateExpiring"
	CertificateExpired    Reason = "CertificateExpired"
	CertificateMissing    Reason = "CertificateMissing"
	MachineOutdated       Reason = "MachineOutdated"
	MachineCutOff         Reason = "MachineCutOff"
	MasterKeyMissing      Reason = "MasterKeyMissing"
	MasterKeyRefused      Reason = "MasterKeyRefused"
	KeyServiceUnavailable Reason = "KeyServiceUnavailable"
	KMSUnhealthy          Reason = "KMSUnhealthy"
	RelockPostponed       Reason = "RelockPostponed"
	TrashKeyUnusable      Reason = "TrashKeyUnusable"
	KeysNotSaved          Reason = "KeysNotSaved"
)

// The reasons about pools and servers.
const (
	PoolUnlisted    Reason = "PoolUnlisted"
	PoolNearlyFull  Reason = "PoolNearlyFull"
	TrashEvicted    Reason = "TrashEvicted"
	ExportUnwanted  Reason = "ExportUnwanted"
	LastCheckFailed Reason = "LastCheckFailed"
	ReconcileFailed Reason = "ReconcileFailed"
	DatasetMissing  Reason = "DatasetMissing"
	VolumeLost      Reason = "VolumeLost"
	ClaimOnLostNode Reason = "ClaimOnLostNode"
	SnapshotLost    Reason = "SnapshotLost"
	DataDamaged     Reason = "DataDamaged"
	DataAtRisk      Reason = "DataAtRisk"

	BlockCloningUnsafe Reason = "BlockCloningUnsafe"
)

// The reasons about local access.
const (
	LocalVolumeNearlyFull Reason = "LocalVolumeNearlyFull"
	LocalWritesUnsaved    Reason = "LocalWritesUnsaved"
)

// The reasons about replication.
const (
	ReplicationFailed     Reason = "ReplicationFailed"
	StandbyNeedsAttention Reason = "StandbyNeedsAttention"
	StandbyStale          Reason = "StandbyStale"
	StandbyHoldsSpace     Reason = "StandbyHoldsSpace"
	StandbyNotRunning     Reason = "StandbyNotRunning"
)

// The reasons about schedules and backups.
const (
	ScheduleFailed        Reason = "ScheduleFailed"
	BackupOverdue         Reason = "BackupOverdue"
	BackupFailed          Reason = "BackupFailed"
	BackupRetentionFailed Reason = "BackupRetentionFailed"
	BackupDamaged         Reason = "BackupDamaged"
	BackupIncomplete      Reason = "BackupIncomplete"
	DiskUnreadable        Reason = "DiskUnreadable"
	BackupAhead           Reason = "BackupAhead"
	RepositoryChanged     Reason = "RepositoryChanged"
	RestoreIncomplete     Reason = "RestoreIncomplete"
)

// The reasons about failover.
const (
	FailoverUnknown    Reason = "FailoverUnknown"
	NoActiveHost       Reason = "NoActiveHost"
	ActiveHostUnfit    Reason = "ActiveHostUnfit"
	PoolWaits          Reason = "PoolWaits"
	PoolNotRedundant   Reason = "PoolNotRedundant"
	FailoverBlocked    Reason = "FailoverBlocked"
	StandbyUnfit       Reason = "StandbyUnfit"
	FencingBroken      Reason = "FencingBroken"
	FencingDisabled    Reason = "FencingDisabled"
	WitnessLost        Reason = "WitnessLost"
	WitnessVoteMissing Reason = "WitnessVoteMissing"
	VolatileWriteCache Reason = "VolatileWriteCache"
	CopyDamaged        Reason = "CopyDamaged"
	CopiesNotVerified  Reason = "CopiesNotVerified"
	PoolAtRisk         Reason = "PoolAtRisk"
	ParentOpen         Reason = "ParentOpen"
)

// The reasons about nodes and routers.
const (
	PathsMissing       Reason = "PathsMissing"
	NodeAddressChanged Reason = "NodeAddressChanged"
	SessionsLost       Reason = "SessionsLost"
	FilesystemFailed   Reason = "FilesystemFailed"
	FilesystemErrors   Reason = "FilesystemErrors"
	PoolClaimedTwice   Reason = "PoolClaimedTwice"
	PoolNotServed      Reason = "PoolNotServed"
	PoolNotReported    Reason = "PoolNotReported"
	HostNotAnswering   Reason = "HostNotAnswering"
	MasterKeyDiffers   Reason = "MasterKeyDiffers"
	PlacementUnbound   Reason = "PlacementUnbound"
)

// The reasons about the isolation of pods.
const (
	IsolationFailed        Reason = "IsolationFailed"
	IsolationBypassed      Reason = "IsolationBypassed"
	IsolationHasExceptions Reason = "IsolationHasExceptions"
)

// reasons has no advice where the message already names the remedy.
var reasons = map[Reason]struct {
	severity Severity
	advice   string
}{
	DaemonStuck:           {Critical, "look for hung tasks in `dmesg`"},
	NotReady:              {Critical, "see the daemon's log"},
	OperationOverdue:      {Critical, "find their commands on the status page or with `tarn report`"},
	CSIDriverDiffers:      {Warning, "recreate the CSIDriver object"},
	CertificateExpiring:   {Warning, "check the clock and `tarn machines list`"},
	CertificateExpired:    {Critical, "check the clock and `tarn machines list`"},
	CertificateMissing:    {Critical, "read the log of this pod, and run `tarn machines list` in a router's pod"},
	MachineOutdated:       {Warning, "see `tarn machines list`"},
	MachineCutOff:         {Warning, ""},
	MasterKeyMissing:      {Critical, ""},
	MasterKeyRefused:      {Critical, ""},
	KeyServiceUnavailable: {Critical, ""},
	KMSUnhealthy:          {Warning, "see `tarn keys status`, and do not reboot this host"},
	ParentOpen:            {Warning, ""},
	RelockPostponed:       {Warning, "repair the KMS that `tarn keys status` names, and Tarn locks them"},
	TrashKeyUnusable:      {Warning, "run `tarn keys status`, and restore the KMS key or rescue each volume with `tarn keys rekey`"},
	KeysNotSaved:          {Warning, ""},

	PoolUnlisted:    {Warning, "look for slow disks in `zpool status`"},
	PoolNearlyFull:  {Warning, "add space, or see `tarn volumes --sort used` and `tarn orphans`"},
	TrashEvicted:    {Warning, "add space or shorten keepDeleted"},
	ExportUnwanted:  {Warning, "see `tarn orphans`"},
	LastCheckFailed: {Warning, "see the daemon's log"},
	ReconcileFailed: {Warning, ""},
	DatasetMissing:  {Critical, "restore the dataset, or delete its claim and restart Tarn"},
	ClaimOnLostNode: {Warning, ""},
	VolumeLost:      {Critical, "look for the cause in `zpool history`, and restore the volume or delete the claim"},
	SnapshotLost:    {Warning, "look in `zpool history` for a tool that prunes or promotes, stop it, and delete the VolumeSnapshot"},
	DataDamaged:     {Critical, ""},
	DataAtRisk:      {Warning, ""},

	LocalVolumeNearlyFull: {Warning, "expand its claim, or free up space"},
	LocalWritesUnsaved:    {Critical, "free up space at once, or expand its claim beyond the size in `tarn volumes`; then check its data, and run `zfs inherit tarn:unsaved-writes` on its dataset"},
	BlockCloningUnsafe:    {Warning, ""},

	ReplicationFailed:     {Warning, "see `tarn pool status` on both hosts"},
	StandbyNeedsAttention: {Warning, "see `tarn pool status` on both hosts"},
	StandbyStale:          {Warning, "see `tarn pool status` on both hosts"},
	StandbyHoldsSpace:     {Warning, "see `tarn pool status` on both hosts"},
	StandbyNotRunning:     {Warning, "check `tarn machines list`, and see `tarn pool status` on the active host"},

	ScheduleFailed:        {Warning, "remove the cause, or shorten the schedule with `tarn protect`"},
	BackupOverdue:         {Warning, "run `tarn backup run` on its storage host to see the cause"},
	BackupFailed:          {Warning, "remove the cause, and run `tarn backup run`"},
	BackupRetentionFailed: {Warning, "see the daemon's log, and set appendOnly if the server refuses deletions"},
	BackupDamaged:         {Critical, "check the target's storage, then run `tarn backup run` and `tarn backup verify`"},
	BackupIncomplete:      {Warning, "shorten, repair or remove those files, and run `tarn backup run`"},
	DiskUnreadable:        {Warning, "check the drives with `zpool status -v`, restore a backup that has those bytes or discard them, and run `tarn backup run`"},
	BackupAhead:           {Warning, "restore that backup with --at, or keep the volume's data by running `zfs inherit tarn:backup` on its dataset"},
	RepositoryChanged:     {Critical, "correct the target's address, or run `tarn backup init --accept`"},
	RestoreIncomplete:     {Warning, "replace or repair that data, and run `zfs inherit tarn:missing` on the volume's dataset"},

	FailoverUnknown:    {Warning, "see `tarn ha status`"},
	NoActiveHost:       {Critical, "see `tarn ha status`"},
	ActiveHostUnfit:    {Warning, "see `tarn ha status`"},
	PoolWaits:          {Critical, "start the other host, or repair the network"},
	PoolNotRedundant:   {Warning, "wait with `tarn ha status --wait`, and do not stop a host that has the only current copy"},
	FailoverBlocked:    {Warning, "see `tarn ha status`"},
	StandbyUnfit:       {Warning, "see `tarn ha status`"},
	FencingBroken:      {Warning, "see `crm_mon -1`"},
	FencingDisabled:    {Warning, "run `tarn ha setup` again"},
	WitnessLost:        {Warning, "start corosync-qnetd on the witness and corosync-qdevice here, and check the firewall for 5403/tcp"},
	WitnessVoteMissing: {Warning, "start corosync-qdevice there"},
	VolatileWriteCache: {Warning, ""},
	CopyDamaged:        {Critical, ""},
	CopiesNotVerified:  {Warning, "see `journalctl -u tarn-ha-verify`, and run `tarn ha verify`"},
	PoolAtRisk:         {Warning, ""},

	NodeAddressChanged: {Critical, "restart Tarn on this node, and then drain the node or stop its pods once"},
	PathsMissing:       {Warning, "check the link to that address, and the log of the node"},
	SessionsLost:       {Critical, "check the network, and for iSCSI `iscsiadm -m session -P 1`"},
	FilesystemFailed:   {Critical, "find the cause in `dmesg` on this node, such as an outage or a full pool, then stop the workload and start it again"},
	FilesystemErrors:   {Warning, "see `dmesg` on this node, then stop the workload and start it again, which checks the filesystem; if its pods mount it read-only, run e2fsck on the storage host in between"},
	PoolClaimedTwice:   {Critical, "see `tarn directory`"},
	PoolNotServed:      {Critical, "see `tarn directory`"},
	PoolNotReported:    {Warning, "see `tarn directory`"},
	HostNotAnswering:   {Critical, "run `tarn check` on that host"},
	MasterKeyDiffers:   {Critical, "use one master key on all hosts"},
	PlacementUnbound:   {Warning, "check whether a claim still waits, or the volume was retained on purpose; otherwise the volume has leaked"},

	IsolationFailed:        {Critical, ""},
	IsolationBypassed:      {Critical, "deny the storage ports in a policy of that plugin, and then set isolation.networkPolicy: true for the nodes"},
	IsolationHasExceptions: {Warning, "give these addresses only to pods that you trust"},

	// Each condition has its own severity.
	report.PoolDegraded: {}, report.PoolSuspended: {}, report.PoolUnavailable: {}, report.ServerUnavailable: {},
	report.PropertiesUnreadable: {}, report.EncryptionKeyMissing: {}, report.WrappedKeyUnusable: {}, report.NotMounted: {},
	report.MountedElsewhere: {}, report.CHAPPairMissing: {}, report.NotExported: {}, report.ExportIncomplete: {},
	report.WritesAtRisk: {}, report.WrongDisk: {},
}

// Reasons returns all reasons, sorted.
func Reasons() []Reason { return slices.Sorted(maps.Keys(reasons)) }
