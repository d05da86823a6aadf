package api

import (
	"time"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/controller/importing"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/move"
	"github.com/tarn-csi/tarn/pkg/controller/orphan"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/pkg/controller/trash"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/detached"
	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// These calls describe the host. A request of type []string lists the pools that count on it.
// ListReplicas reads the pools again if its request is true.
const (
	GetInfo      admin.Method[admin.None, admin.None, Info]         = "GetInfo"
	GetSummary   admin.Method[[]string, admin.None, status.Summary] = "GetSummary"
	ListReplicas admin.Method[bool, admin.None, []report.Replica]   = "ListReplicas"
	GetReport    admin.Method[admin.None, admin.None, []ReportFile] = "GetReport"
)

// PoolList is a call that takes the name of a pool.
type PoolList[Row any] = admin.Method[string, admin.None, []Row]

// These calls read a pool.
const (
	ListNames       PoolList[Names]                = "ListNames"
	ListVolumes     PoolList[Volume]               = "ListVolumes"
	ListSnapshots   PoolList[report.SnapshotEntry] = "ListSnapshots"
	ListPoolTrash   PoolList[report.TrashEntry]    = "ListTrash"
	ListRecoverable PoolList[Recoverables]         = "ListRecoverable"
)

// These calls read all pools of the host. FindVolume returns the ID of a volume, given any of its names.
const (
	FindVolume admin.Method[string, admin.None, string]             = "volumes/find"
	ListTrash  admin.Method[admin.None, admin.None, trash.Contents] = "trash/list"
)

// These calls change volumes. A router names them by their IDs.
const (
	PlanRollback   admin.Method[rollback.Target, admin.None, rollback.Proposal]          = "PlanRollback"
	ApplyRollback  admin.Method[rollback.Request, admin.None, rollback.Plan]             = "ApplyRollback"
	Clone          admin.Method[provision.CloneRequest, admin.None, provision.Cloned]    = "Clone"
	Protect        admin.Method[provision.ProtectRequest, report.Protection, admin.None] = "Protect"
	TakeSnapshots  admin.Method[trash.ManualRequest, admin.None, []trash.Taken]          = "TakeSnapshots"
	RestoreTrashed admin.Method[report.TrashEntry, admin.None, trash.Restored]           = "RestoreTrashed"
	DiscardTrashed admin.Method[report.TrashEntry, admin.None, admin.None]               = "DiscardTrashed"
)

// ListOwnReplicas is like ListReplicas, but only a daemon with replication offers it. A command can thus detect a
// daemon that was started without that setting.
const ListOwnReplicas admin.Method[bool, admin.None, []report.Replica] = "pool/status"

// ForceUnpublish is the call of `tarn unpublish --force`. It kills processes, so neither sidecars nor routers can reach it.
const ForceUnpublish admin.Method[Publication, admin.None, admin.None] = "unpublish/force"

// These are the calls of `tarn keys`, which have the same handler. Only MoveKeys may have the fields From, To and Force.
const (
	ManageKeys admin.Method[keyring.Request, admin.Progress, []keyring.Outcome] = "keys/manage"
	MoveKeys   admin.Method[keyring.Request, admin.Progress, []keyring.Outcome] = "keys/move"
)

// GetService is the call with which the resource agent monitors a pool. It takes the name of a ZFS pool.
const GetService admin.Method[string, admin.None, move.Service] = "pool/service"

// TakeOver is a step of an import. It reaches only the datasets that the host's own setting importFrom admits.
const TakeOver admin.Method[importing.Request, admin.None, importing.Answer] = "TakeOver"

// BackupCall is a call of `tarn backup`.
type BackupCall[Request any] = admin.Method[Request, admin.Progress, backup.Result]

// These calls manage backups. A request of type string is the key of a detached restore.
const (
	InitBackups    BackupCall[backup.InitRequest]                                       = "InitBackups"
	RunBackups     BackupCall[backup.Scope]                                             = "RunBackups"
	ListBackups    BackupCall[backup.Scope]                                             = "ListBackups"
	VerifyBackups  BackupCall[backup.VerifyRequest]                                     = "VerifyBackups"
	ForgetBackups  BackupCall[backup.ForgetRequest]                                     = "ForgetBackups"
	ChooseBackups  admin.Method[backup.RestoreRequest, admin.Progress, []backup.Choice] = "ChooseBackups"
	RestoreBackups BackupCall[RestoreRequest]                                           = "RestoreBackups"
	FollowRestore  BackupCall[string]                                                   = "FollowRestore"
	ReleaseRestore admin.Method[string, admin.None, admin.None]                         = "ReleaseRestore"
	CancelRestore  admin.Method[string, admin.None, bool]                               = "CancelRestore"
)

// ReviewBackups serves `tarn check`.
const ReviewBackups BackupCall[backup.Scope] = "backup/review"

// These calls take the place of ChooseBackups and RestoreBackups for a salvage.
const (
	ChooseSalvage  admin.Method[backup.RestoreRequest, admin.Progress, []backup.Choice] = "ChooseSalvage"
	SalvageBackups BackupCall[RestoreRequest]                                           = "SalvageBackups"
)

// CallsFor returns the calls that choose and restore the backups of a request.
func CallsFor(r backup.RestoreRequest) (choose admin.Method[backup.RestoreRequest, admin.Progress, []backup.Choice], restore BackupCall[RestoreRequest]) {
	if r.Salvages {
		return ChooseSalvage, SalvageBackups
	}
	return ChooseBackups, RestoreBackups
}

// Info is what a host answers from memory.
type Info struct {
	Version string `json:"version"`
	// Pools lists the configured pools, and AbsentPools those of them that another host has.
	Pools       []string         `json:"pools"`
	AbsentPools []string         `json:"absentPools,omitempty"`
	Targets     []string         `json:"targets,omitempty"`
	Restores    []detached.State `json:"restores,omitempty"`
	// Reading lists the targets from which the host is restoring or fetching files.
	Reading []string `json:"reading,omitempty"`
}

// Names holds all names of a live volume, and its backup target.
type Names struct {
	ID      string       `json:"id"`
	UUID    string       `json:"uuid"`
	Dataset string       `json:"dataset"`
	Owner   volume.Owner `json:"owner"`
	// NeedsBackups is also true if the volume's policy is damaged. Target is then empty.
	NeedsBackups bool   `json:"needsBackups,omitempty"`
	Target       string `json:"target,omitempty"`
	// Succeeds is the UUID of the volume whose place this one has taken with the data of its backup, or empty.
	Succeeds string `json:"succeeds,omitempty"`
	// isUnused is true for a restored volume that no node has mounted.
	isUnused bool
}

// Volume is a volume with the copies of its data. Entry.Backup describes its backups.
type Volume struct {
	report.Entry
	// Schedule is the parameter snapshots, or empty.
	Schedule string `json:"schedule,omitempty"`
	// RestorableSnapshots counts the snapshots from which users can get data back. LastSnapshot is the newest, or nil.
	RestorableSnapshots int                   `json:"restorableSnapshots"`
	LastSnapshot        *report.SnapshotEntry `json:"lastSnapshot,omitempty"`
	// StandbyHost has the volume as it was at StandbyTime or later. The time is zero until a complete round has
	// included the volume.
	StandbyHost string    `json:"standbyHost,omitempty"`
	StandbyTime time.Time `json:"standbyTime,omitzero"`
}

// Publication names a node's access to a volume.
type Publication struct {
	VolumeID string `json:"volumeID"`
	NodeID   string `json:"nodeID"`
}

// Recoverables is the result of orphan.Finder.ListRecoverableIn.
type Recoverables struct {
	Volumes []record.Recoverable `json:"volumes"`
	Skipped []orphan.Skipped     `json:"skipped"`
}

// RestoreRequest begins a restore. With a Key, the restore continues if the call ends.
type RestoreRequest struct {
	backup.RestoreRequest
	Key string `json:"key,omitempty"`
}

// NamesHostPath reports whether the request copies files into a directory of the host.
func (r RestoreRequest) NamesHostPath() bool { return r.To != "" || len(r.Paths) > 0 }

// ReportFile is one file of a bug report.
type ReportFile struct {
	Name    string `json:"name"`
	Content []byte `json:"content"`
	Error   string `json:"error,omitempty"`
}
