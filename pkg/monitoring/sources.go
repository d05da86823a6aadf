package monitoring

import (
	"context"
	"net/http"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/cloning"
	"github.com/tarn-csi/tarn/pkg/node/sweep"
	"github.com/tarn-csi/tarn/pkg/node/trim"
	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Sources supplies the data for the metrics and the HTTP pages. Its functions must not
// block, except that Totals and Rates may wait for a few seconds. A function is nil if it does not
// apply to the daemon's mode. For example, LastReconcile is nil in node mode.
type Sources struct {
	// Driver, Version, Mode and Node identify the daemon. Node is empty in
	// controller mode.
	Driver, Version, Mode, Node string
	// Metrics is the handler for /metrics.
	Metrics http.Handler
	// Ready returns an error if the driver is not ready. Stuck returns an error if a background
	// loop hangs.
	Ready, Stuck func() error
	// LastReconcile returns the result of the controller's last reconcile.
	LastReconcile func() report.Reconcile
	// Damage returns the permanent errors of each pool that has been read.
	Damage func() []status.Damage
	// Risks returns the settings that can endanger the volumes of each pool.
	Risks func() []status.Risk
	// Lost returns the objects of the cluster whose data is missing.
	Lost func() status.Lost
	// WaitingClaims returns the claims that wait on a lost node.
	WaitingClaims func() []status.WaitingClaim
	// Totals and Rates return the space and the I/O of each volume. meter.Meter documents them.
	Totals func(context.Context) report.Usage
	Rates  func(ctx context.Context, period time.Duration) (report.Usage, error)
	// VolumeMetricsLimit is the largest number of volumes with metrics of their own. If it is 0,
	// Totals is never called.
	VolumeMetricsLimit int
	// KMS returns the last known status of each KMS plugin.
	KMS func() []kms.Status
	// NodeStats returns the result of the node's last sweep for orphaned iSCSI sessions.
	NodeStats func() sweep.Stats
	// MissingPaths returns the portals that each of the node's working disks lacks.
	MissingPaths func() map[string][]string
	// Filesystems returns the conditions of the filesystems on the node's disks, by volume.
	Filesystems func() map[string][]volume.Condition
	// AddressChange returns an error if the node's ID has an outdated address.
	AddressChange func() error
	// Isolation is nil unless the node isolates its pods.
	Isolation func() status.Isolation
	// Trims returns the totals of the node's trimming.
	Trims func() trim.Stats
	// DirectoryServer returns the reports and the subscribers of this host's directory.
	DirectoryServer func() directory.Answer
	// Failover returns the state of the two hosts. It is nil without high availability.
	Failover func() status.Failover
	// Replicas returns the role of each pool. It is nil without replication.
	Replicas func() []report.Replica
	Standby  status.Standby
	// Backups returns the state of each backup target. It is nil without targets.
	Backups func() []report.BackupTarget
	// Schedules returns the last outcome of each snapshot schedule, by volume ID.
	Schedules func() map[string]error
	// Locations returns the node's view of where the pools are. It is nil without a directory.
	Locations func() directory.Locations
	// Fleet returns a router's last view of its hosts. SearchHost runs Search on the host with the given
	// address, and can take a few seconds.
	Fleet      func() status.Fleet
	SearchHost func(ctx context.Context, server string, q Search) (Matches, error)
	// HostMetrics returns the last metrics of each host of a leading router.
	HostMetrics func() []Families
	// Certificate is nil without a directory.
	Certificate func() status.Certificate
	// Machines returns the failures of the last delivery, on a holder of the CA.
	Machines func() error
	// CutOff returns the reason why a machine that has joined by token gets no updates.
	CutOff func() error
	Keys   func() status.Keys
	// UnsavedKeys returns the changes since the keys were last saved or exported.
	UnsavedKeys func() status.UnsavedKeys
	// Cloning returns the risk of block cloning on a storage host.
	Cloning func() cloning.Risk
	// CSIDriver returns the fields of the cluster's CSIDriver object.
	CSIDriver func() []status.DriverField
	// Children lists the running child processes, with secrets masked.
	Children func() []run.Child
	// Operations maps a service name, "storage" or "node", to a function that lists the running
	// operations of that service.
	Operations map[string]func() []op.Running
	// Log receives errors from writing a page.
	Log logrus.FieldLogger
}
