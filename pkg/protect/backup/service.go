// Package backup decides when volumes are backed up, and carries out the commands of tarn backup.
// Its parts, from top to bottom:
//
//   - capture backs up the volumes of a pool, and restore makes a volume from a backup.
//   - choices records which volume each claim uses, and identity compares a repository with the restored keys.
//   - incremental decides which segments of a disk are read.
//   - scratch destroys the temporary snapshots and datasets, and queue moves slow uploads to the background.
//   - target keeps the receipts of a repository, and removes and verifies backups.
//   - catalog defines the receipts and the rules that follow from them.
//   - restic runs that program, with the variables that the package secrets reads.
//   - segmentfs shows a disk to restic as the files that segment defines.
//
// All state is in the pools and the repositories. The runs and removals of a target take turns. Slow uploads
// and verifications continue beside them, and lists and restores never wait.
package backup

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/protect/backup/capture"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/choices"
	"github.com/tarn-csi/tarn/pkg/protect/backup/identity"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restore"
	"github.com/tarn-csi/tarn/pkg/protect/backup/scratch"
	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// ZFS is a part of zfs.Client.
type ZFS interface {
	capture.ZFS
	restore.ZFS
	scratch.ZFS
}

// Config holds the dependencies of a Service.
type Config struct {
	Targets []*target.Target
	Now     func() time.Time
	Log     logrus.FieldLogger
	// Doubts returns the cause for which a target's password may differ from the one that its user has written down,
	// and the warnings about its address. It can be nil.
	Doubts func(target string) (password string, address []string)
	// Identities has the source of each target's IDs, by its name. It can be nil.
	Identities map[string]identity.Source

	// Volumes and the fields after it are unset in a command that works without the daemon.
	Volumes       *controller.Service
	Driver        string
	HostName      string
	KMS           []string
	ZFS           ZFS
	ReleaseDevice func(ctx context.Context, dataset string) error
}

// Service manages the backups of one host.
type Service struct {
	cfg     Config
	targets []*targetState
	capture *capture.Host
	restore *restore.Host
}

// Progress receives reports during a command.
type Progress = func(admin.Progress)

// Scope selects volumes and targets. An empty Target selects all of them.
type Scope struct {
	catalog.Selection
	Target string `json:"target,omitempty"`
	// AskingCluster is the cluster in which the command runs, or empty. It is alive, so no other cluster succeeds it.
	AskingCluster string `json:"askingCluster,omitempty"`
}

// New returns a service. It accesses neither pools nor targets.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg}
	for _, t := range cfg.Targets {
		state := newTargetState(t)
		state.recorder = &choices.Recorder{Target: t, Host: cfg.HostName, Now: cfg.Now, ParentOf: s.parentGUID}
		state.identity = &identity.Guard{Target: t, Source: cfg.Identities[t.Name]}
		s.targets = append(s.targets, state)
	}
	if v := cfg.Volumes; v != nil {
		space := &scratch.Space{ZFS: cfg.ZFS, Pools: v.Pools(), ReleaseDevice: cfg.ReleaseDevice, Log: cfg.Log}
		s.capture = &capture.Host{Driver: cfg.Driver, Name: cfg.HostName, ZFS: cfg.ZFS, Pools: v.Pools(), Keys: v.Keys(), Scratch: space, Room: v.Room(), Now: cfg.Now, Log: cfg.Log}
		s.restore = &restore.Host{ZFS: cfg.ZFS, Pools: v.Pools(), Provisioner: v.Provisioner(), Scratch: space, KMS: cfg.KMS}
	}
	return s
}

// Status returns the last known problems of each target.
func (s *Service) Status() (list []report.BackupTarget) {
	for _, t := range s.targets {
		t.mu.Lock()
		failure := cmp.Or(t.backupErr, t.recordErr)
		for _, uuid := range slices.Sorted(maps.Keys(t.uploadErrs)) {
			failure = cmp.Or(failure, t.uploadErrs[uuid])
		}
		list = append(list, report.BackupTarget{
			Name: t.Name, Failure: report.ErrorText(failure), RetentionFailure: report.ErrorText(cmp.Or(t.expiryErr, t.upkeepErr)),
			Damage: cmp.Or(t.Damage(), t.Mismatch(s.cfg.Now())), Incomplete: t.Incomplete(), Unreadable: t.Unreadable(), Change: report.ErrorText(t.changeErr),
		})
		t.mu.Unlock()
	}
	return list
}

// Reading returns the targets from which a restore is reading.
func (s *Service) Reading() (names []string) {
	for _, t := range s.targets {
		if t.restores.Load() > 0 {
			names = append(names, t.Name)
		}
	}
	return names
}

var errNoDaemon = fault.New(fault.Unavailable, "this command needs the daemon of a storage host: start `tarn serve`, and run the command there as root")

// find returns the named target, or all targets for an empty name.
func (s *Service) find(name string) ([]*targetState, error) {
	if len(s.targets) == 0 {
		return nil, fault.New(fault.Precondition, "no backup target is configured: add one under backup.targets on the storage host, and restart Tarn")
	}
	if name == "" {
		return s.targets, nil
	}
	for _, t := range s.targets {
		if t.Name == input.Word(name) {
			return []*targetState{t}, nil
		}
	}
	return nil, fault.New(fault.Invalid, "no backup target %q is configured: use one of %s", volume.Printable(name), s.names())
}

// findOne is like find, but refuses to guess among several targets.
func (s *Service) findOne(name string) (*targetState, error) {
	targets, err := s.find(name)
	if err != nil {
		return nil, err
	}
	if len(targets) > 1 {
		return nil, fault.New(fault.Invalid, "several backup targets are configured: pass --target with one of %s", s.names())
	}
	return targets[0], nil
}

func (s *Service) names() string { return strings.Join(s.Targets(), ", ") }
