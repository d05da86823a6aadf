package offer

import (
	"context"
	"errors"
	"sync"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// Config holds the dependencies of an Advisor.
type Config struct {
	ZFS           pool.Datasets
	KMS           kms.Clients
	BackupTargets []string
	Log           logrus.FieldLogger
}

// Advisor describes the pools to routers.
type Advisor struct {
	cfg       Config
	pools     *pool.Set
	publisher *publish.Publisher
	guard     *room.Guard

	// zones maps the name of a pool to its last recordedZone.
	zones   sync.Map
	logOnce op.LogOnce
}

// New returns an Advisor.
func New(cfg Config, pools *pool.Set, publisher *publish.Publisher, guard *room.Guard) *Advisor {
	return &Advisor{cfg: cfg, pools: pools, publisher: publisher, guard: guard}
}

// Limits restricts the use of a pool's capacity. The zero value restricts nothing. Routers of other
// versions read it as JSON, so the only allowed change is a new optional field.
type Limits struct {
	// TrashBytes is the part of the capacity whose use evicts deleted volumes.
	TrashBytes int64
	// NoVolumes and NoFilesystems name a property of the parent that rules these out.
	NoVolumes, NoFilesystems string
	// FailingKMS lists the unhealthy plugins.
	FailingKMS []string
	// BackupTargets is nil if the host has not reported its targets, and empty if it has no target.
	BackupTargets []string
	// LocalNodes names the nodes that can mount the pool's volumes directly. It is never nil, because a router of
	// version 0.6.0 would then drop the parameter localAccess.
	LocalNodes []string
	// LocalOnly is true if the host refuses all other nodes.
	LocalOnly bool
}

// Limits returns the current limits of a pool. Its read can hang in the kernel, so call it only
// after a command has just read the pool.
func (a *Advisor) Limits(ctx context.Context, name string) (Limits, error) {
	p, err := a.pools.Usable(name)
	if err != nil {
		return Limits{}, err
	}
	parent, err := op.Get(ctx, a.pools.Read("GetCapacity", name), p.ReadInherited)
	if err != nil {
		return Limits{}, err
	}
	limits := Limits{TrashBytes: a.guard.KeptBytes(p), BackupTargets: append([]string{}, a.cfg.BackupTargets...)}
	limits.LocalNodes, limits.LocalOnly = a.localNodes(p), a.publisher.IsLocalOnly()
	switch _, unmountable := p.Mountpoint(""); {
	case parent.ReadOnly:
		limits.NoVolumes = "readonly=on"
	case parent.Zoned:
		limits.NoFilesystems = "zoned=on"
	case unmountable != nil:
		limits.NoFilesystems = "mountpoint=" + parent.Mountpoint
	}
	for _, plugin := range a.cfg.KMS {
		if err := plugin.Status().Err; err != nil && !errors.Is(err, kms.ErrNoStatus) {
			limits.FailingKMS = append(limits.FailingKMS, plugin.Name())
		}
	}
	return limits, nil
}

// localNodes never returns nil. A failure is only logged, because the pool can still take volumes.
func (a *Advisor) localNodes(p *pool.Pool) []string {
	names, err := a.publisher.LocalNodes(p)
	if a.logOnce.IsNewError("local nodes of "+p.Name, err) {
		a.cfg.Log.WithError(err).WithField("pool", p.Name).Warn("cannot list the local nodes, will retry")
	}
	return append([]string{}, names...)
}

// CheckSettled returns fault.Busy if a volume has a running operation or an interrupted copy. Such a
// volume can be absent now and appear later.
func (a *Advisor) CheckSettled(ctx context.Context, volumeID string) error {
	id, err := a.pools.ParseVolumeID(volumeID)
	if err != nil {
		return err
	}
	unsettled := fault.New(fault.Busy, "volume %s has an unfinished operation: retry later", id)
	if a.pools.IsLocked(id) {
		return unsettled
	}
	return a.pools.ReadVolume("find an unfinished copy", id).Do(ctx, func(ctx context.Context) error {
		whole := a.pools.Find(id.Pool).Incoming(id)
		for _, name := range []string{zfs.PartialName(whole), whole} {
			switch _, err := a.cfg.ZFS.Get(ctx, name); {
			case err == nil:
				return unsettled
			case !errors.Is(err, zfs.ErrNotExist) && !errors.Is(err, zfs.ErrNoParent):
				return pool.WrapError(err, "read the copy %s", name)
			}
		}
		return nil
	})
}
