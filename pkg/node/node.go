package node

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/node/paths"
	"github.com/tarn-csi/tarn/pkg/node/ready"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/node/sweep"
	"github.com/tarn-csi/tarn/pkg/node/tune"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// operationTimeout limits a call that has no deadline.
const operationTimeout = 15 * time.Minute

// rollbackTimeout limits the rollback of a failed call. The rollback needs its own timeout,
// because the caller's deadline has often expired before the rollback starts.
const rollbackTimeout = 30 * time.Second

// Mounter reads and changes the mount table. It is implemented by *mount.Mounter.
type Mounter interface {
	// Mounts returns all mounts, oldest first. It does not access the mounted filesystems, so an
	// unresponsive server cannot block it.
	Mounts(ctx context.Context) ([]mount.Info, error)
	// At returns the mounts whose mount point is target, oldest first.
	At(ctx context.Context, target string) ([]mount.Info, error)
	// Mount mounts source at the directory target, which must not be a mount point yet, and returns
	// the new mount. It keeps the values of sensitiveOptions out of logs and errors.
	Mount(ctx context.Context, source, target, fsType string, options, sensitiveOptions []string) (mount.Info, error)
	// Bind bind-mounts source at target. Both must exist.
	Bind(ctx context.Context, source, target string, readOnly bool) error
	// Unmount removes all mounts at target, if any, and verifies the result. It deletes no
	// files. It returns fault.Precondition if a mount is busy.
	Unmount(ctx context.Context, target string) error
}

// Filesystems manages the filesystems on block devices. It is implemented by
// *mount.Filesystems.
type Filesystems interface {
	// Probe identifies the content of a device. It fails if the device is unreadable.
	Probe(ctx context.Context, device string) (mount.Content, error)
	// Format creates a filesystem on a device that Probe has just found blank. If overwrite is
	// true, the device does not have to be blank. Callers use this to repeat an interrupted format.
	Format(ctx context.Context, device, fsType string, probed mount.Content, overwrite bool) error
	// RequireMkfs fails if the node lacks the program that Format needs.
	RequireMkfs(fsType string) error
	// Mark records on a device that mkfs is about to begin. Probe returns the serial until Unmark is called.
	Mark(ctx context.Context, device, serial string) error
	// Unmark removes the mark with this serial, if the device has it.
	Unmark(ctx context.Context, device, serial string) error
	// Check applies the safe automatic repairs to an unmounted filesystem.
	Check(ctx context.Context, device, fsType string) error
	// Grow grows a mounted filesystem to the size of its device and reports whether it grew.
	// It reads the geometry from the device unless the caller passes the result of a probe.
	Grow(ctx context.Context, device, mountPath string, probed mount.Geometry) (bool, error)
	// InitRoot sets the owner and mode of a filesystem's root directory. It does nothing if the
	// directory has changed since mkfs created it.
	InitRoot(ctx context.Context, dir string, uid, gid, mode uint32) error
	// Overlay creates a copy-on-write device on top of the given device and returns the path of
	// the new device. Writes to the overlay are stored in a file in dir.
	Overlay(ctx context.Context, id, device, dir string) (string, error)
	// RemoveOverlay removes the overlay with this ID, if it exists.
	RemoveOverlay(ctx context.Context, id string) error
	// Origin translates the device number of an overlay into the device number of the underlying
	// disk. If the device is not an overlay, Origin returns its arguments unchanged.
	Origin(major, minor int) (originMajor, originMinor int)
	// SizeBytes returns the size of a device without accessing the disk.
	SizeBytes(device string) (int64, error)
	// ErrorCount returns the number of errors that a mounted filesystem has recorded. The
	// arguments identify the filesystem's device. ErrorCount does not access the disk.
	ErrorCount(major, minor int) (int64, error)
}

// Config holds the settings and dependencies of a Service.
type Config struct {
	// NodeID identifies this node. Its CHAP passwords are derived from its name.
	NodeID volume.NodeID
	// NodeKey is needed only for volumes with the CHAP mode "derived". It may be nil.
	NodeKey chap.Key
	// KeySource, if not nil, is called instead of reading NodeKey. It is for nodes whose key can
	// arrive or change after startup.
	KeySource func() (chap.Key, error)
	// Secrets keeps the credentials that Stage has received, for as long as the volume is staged. It may be nil.
	Secrets SecretStore
	// StateDir is a persistent host directory for the records. New creates it if necessary.
	StateDir string
	// Attachers are keyed by protocol. A disk protocol needs an attach.DiskAttacher.
	Attachers map[string]attach.Attacher
	// Local can be nil, and the node then refuses local volumes.
	Local       LocalAttacher
	Mounter     Mounter
	Filesystems Filesystems
	Host        Host
	// Directory is nil unless volumes follow their pools to other hosts.
	Directory Directory
	// Generations returns the generation of a pool, and the oldest generation whose stages are usable. It is
	// nil if the node has never used a directory.
	Generations func(pool string) (current, oldest uint64)
	// NFSOptions adds defaults to the user's NFS mount options. It may be nil.
	NFSOptions func(userFlags []string) []string
	// NFSForwarder is needed only if Directory is set. If NFSForwarder is nil, NFS volumes are
	// mounted directly from the storage host.
	NFSForwarder NFSForwarder
	// Tune is called with each new disk and each new NFS mount. It may be nil.
	Tune func(tune.Device)
	// SweepInterval is the pause between two sweeps for orphaned sessions. The default is one
	// minute.
	SweepInterval time.Duration
	// Operations holds the locks. If it is nil, New creates a table.
	Operations *op.Table
	// Log receives messages about automatic repairs. If it is nil, they are discarded.
	Log logrus.FieldLogger
}

// Service serves the calls of one node. It is safe for concurrent use.
type Service struct {
	id        volume.NodeID
	nodeKey   chap.Key
	keySource func() (chap.Key, error)
	secrets   SecretStore

	attachers   map[string]attach.Attacher
	local       LocalAttacher
	mounter     Mounter
	filesystems Filesystems
	host        Host
	disk        disk
	nfsOptions  func(userFlags []string) []string
	tune        func(tune.Device)
	beforeStage func(context.Context, attach.Target) error
	// directory and forwarder are nil unless volumes follow their pools.
	directory   Directory
	generations func(pool string) (current, oldest uint64)
	forwarder   NFSForwarder

	records    stagerecord.Store
	sweeper    *sweep.Sweeper
	pathKeeper *paths.Keeper
	operations *op.Table
	log        logrus.FieldLogger

	// boot is the current boot ID.
	boot string
	// stopping is canceled by Drain.
	stopping context.Context
	stop     context.CancelFunc
}

// New returns a Service and prepares its state directory.
func New(cfg Config) (*Service, error) {
	canAttach := len(cfg.Attachers) > 0 || cfg.Local != nil
	hasTools := cfg.Mounter != nil && cfg.Filesystems != nil && cfg.Host != nil
	switch {
	case cfg.NodeID.Name == "":
		return nil, fault.New(fault.Invalid, "the node name is missing")
	case !filepath.IsAbs(cfg.StateDir):
		return nil, fault.New(fault.Invalid, "state directory %q is not an absolute path", cfg.StateDir)
	case !canAttach || !hasTools:
		return nil, fault.New(fault.Invalid, "the node service needs at least one protocol, a mounter, and filesystem and host tools")
	}
	for protocol, a := range cfg.Attachers {
		_, attachesDisks := a.(attach.DiskAttacher)
		servesDisks := attachesDisks && volume.KindOf(protocol) == volume.Disk
		if protocol != filesystemProtocol && !servesDisks {
			return nil, fault.New(fault.Invalid, "the node service cannot use protocol %s: it needs NFS, or a disk protocol with a disk attacher", protocol)
		}
	}
	if cfg.NFSOptions == nil {
		cfg.NFSOptions = slices.Clone[[]string]
	}
	if cfg.Tune == nil {
		cfg.Tune = func(tune.Device) {}
	}
	if cfg.Operations == nil {
		cfg.Operations = op.NewTable()
	}
	if cfg.Log == nil {
		cfg.Log = quiet.Logger()
	}
	boot, err := cfg.Host.BootID()
	if err != nil {
		return nil, err
	}
	rs := stagerecord.Store{Dir: cfg.StateDir}
	if err := rs.Open(); err != nil {
		return nil, err
	}
	if err := rs.MarkOlderStages(); err != nil {
		cfg.Log.WithError(err).Warn("cannot update the list of formatted disks from the stage records of an older driver version")
	}
	stopping, stop := context.WithCancel(context.Background())
	s := &Service{
		id: cfg.NodeID, nodeKey: cfg.NodeKey, keySource: cfg.KeySource, secrets: cfg.Secrets,
		attachers: cfg.Attachers, local: cfg.Local, mounter: cfg.Mounter, filesystems: cfg.Filesystems, host: cfg.Host, disk: hostDisk{},
		nfsOptions: cfg.NFSOptions, tune: cfg.Tune, directory: cfg.Directory, generations: cfg.Generations, forwarder: cfg.NFSForwarder,
		records: rs, operations: cfg.Operations, log: cfg.Log,
		boot: boot, stopping: stopping, stop: stop,
	}
	s.sweeper = sweep.New(s.sweepConfig(cfg.SweepInterval))
	s.pathKeeper = paths.New(s.Staged(), cfg.Log)
	return s, nil
}

func (s *Service) sweepConfig(interval time.Duration) sweep.Config {
	return sweep.Config{
		Attachers: s.attachers, Records: s.records, Operations: s.operations, Release: s.removeOrphanedOverlay,
		Follows: s.follows, Interval: interval, Log: s.log,
	}
}

// Sweeper returns the node's remover of orphans. The caller must run its loop.
func (s *Service) Sweeper() *sweep.Sweeper { return s.sweeper }

// Operations returns the table of the running calls. Drain also waits for the operations that a
// caller adds to it.
func (s *Service) Operations() *op.Table { return s.operations }

// Drain waits for operations that are still running after their callers have returned. It
// interrupts a running mkfs or fsck. The interrupted tool runs again the next time the
// volume is staged on this node.
func (s *Service) Drain(ctx context.Context) error {
	s.stop()
	return s.operations.Drain(ctx)
}

// ID returns the node ID in the form that the controller parses.
func (s *Service) ID() string { return s.id.String() }

// Name returns the name in the node ID.
func (s *Service) Name() string { return s.id.Name }

// Readiness returns the check of package ready for this node.
func (s *Service) Readiness(isStorageHost func() (bool, error)) *ready.Checker {
	return ready.New(ready.Config{Attachers: s.attachers, Records: s.records, IsStorageHost: isStorageHost, Log: s.log})
}

func (s *Service) protocols() []string { return slices.Sorted(maps.Keys(s.attachers)) }

// locked returns a Runner that locks the volume, the path and any additional keys. Locking the
// path prevents two volumes from using it at the same time.
//
// The Runner returns at the caller's deadline even if its function is stuck, but the locks are
// held until the function returns. The number of stuck operations is limited for each server.
func (s *Service) locked(what, volumeID, path, server string, others ...string) op.Runner {
	return s.operations.Runner(op.Spec{
		What:    what,
		Keys:    append([]string{volumeID, pathKey(path)}, others...),
		Group:   server,
		Timeout: operationTimeout,
		Wait:    sweep.LockWait,
	})
}

func pathKey(path string) string { return "path " + path }

// volumeServer returns the NFS server or iSCSI portal of a staged volume, or "" if it is
// unknown.
func (s *Service) volumeServer(volumeID string) string {
	recs, err := s.records.ListStages(volumeID)
	if err != nil || len(recs) == 0 {
		return ""
	}
	return serverOf(recs[0].Target)
}

func serverOf(t attach.Target) string {
	if t.IsLocal() {
		return "the ZFS pool " + zfs.PoolOf(t.Dataset)
	}
	if t.Pool != "" {
		return "the host of pool " + t.Pool
	}
	if len(t.Portals) > 0 {
		return t.Portals[0]
	}
	return t.Server
}
