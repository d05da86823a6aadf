package provision

import (
	"context"
	"errors"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// FillRequest describes a new volume whose data comes from outside ZFS.
type FillRequest struct {
	Name string
	class.Variant
	Capabilities            []string
	SizeBytes, ClaimedBytes int64
	Owner                   volume.Owner
	Assignment              record.Assignment
	Restored                record.Restored
	Choice                  record.Choice
	// Dataset is an unused name below IncomingDir. After an error, the caller must destroy that dataset.
	Dataset string
	// Write stores the data in Dataset, which is not mounted. It reports whether a zvol has only zeros.
	Write func(ctx context.Context, dataset string) (isBlank bool, err error)
}

// ID returns the ID that the volume will have.
func (r FillRequest) ID() volume.ID {
	return volume.ID{Pool: r.Params.Pool, Component: volume.NameComponent(r.Name)}
}

// ReservedBytes returns the space that the volume takes before it has any data.
func (pr *Provisioner) ReservedBytes(ctx context.Context, p *pool.Pool, req FillRequest) (int64, error) {
	return op.Get(ctx, pr.pools.Read("restore", p.Name), func(ctx context.Context) (int64, error) {
		return room.ReservedBytes(ctx, pr.cfg.Host, p, req.Params, req.SizeBytes)
	})
}

// CreateFilled creates a volume with a new UUID and key. The volume gets its name only when it is complete, and
// never replaces another. No lock is held during Write.
func (pr *Provisioner) CreateFilled(ctx context.Context, req FillRequest) error {
	p, err := pr.pools.Usable(req.Params.Pool)
	if err != nil {
		return err
	}
	c, err := creation{
		provisioner: pr, cfg: &pr.cfg, pools: pr.pools, keys: pr.keys, attempt: &attempt{}, id: req.ID(), Variant: req.Variant,
		request: CreateRequest{Name: req.Name, Size: volume.Range{RequiredBytes: req.ClaimedBytes}, Assignment: req.Assignment, Restored: req.Restored, Choice: req.Choice},
		owner:   req.Owner, caps: req.Capabilities, bytes: req.SizeBytes,
	}.withKMS()
	if err != nil {
		return err
	}
	locked := pr.pools.Change(op.Spec{What: "restore", Background: true}, c.id)
	// Both steps are short and have their own timeout. Waiting for them keeps the caller's cleanup from racing with them.
	if err := locked.Do(context.WithoutCancel(ctx), func(ctx context.Context) error { return c.beginFill(ctx, p, req) }); err != nil {
		return err
	}
	isBlank, err := req.Write(ctx, req.Dataset)
	if err != nil {
		return err
	}
	return locked.Do(context.WithoutCancel(ctx), func(ctx context.Context) error { return c.finishFill(ctx, p, req.Dataset, isBlank) })
}

func (c creation) beginFill(ctx context.Context, p *pool.Pool, req FillRequest) error {
	if err := c.checkParent(ctx, p); err != nil {
		return err
	}
	spec, err := c.spec(p, c.attempt.newUUID())
	if err == nil && c.Params.Encrypted {
		err = c.addNewKey(ctx, &spec)
	}
	defer clear(spec.Key)
	if err != nil {
		return err
	}
	// The files of a full volume may need more than its quota. With sync=always, each page would wait for the intent log.
	spec.Properties = slices.DeleteFunc(spec.Properties, func(s zfs.Setting) bool { return s.Name == "refquota" || s.Name == "sync" })
	spec.Name = req.Dataset
	if err := c.pools.CreateContainer(ctx, p.Dataset(record.IncomingDir)); err != nil {
		return err
	}
	if c.Params.Encrypted {
		return pool.WrapError(c.createUnfinished(ctx, p, spec), "create volume %s", c.id)
	}
	return pool.WrapError(c.cfg.ZFS.Create(ctx, spec), "create volume %s", c.id)
}

func (c creation) finishFill(ctx context.Context, p *pool.Pool, dataset string, isBlank bool) error {
	settings, err := c.finalSettings(ctx, dataset, isBlank)
	if value, ok := c.Properties["sync"]; ok {
		settings = append(settings, zfs.Setting{Name: "sync", Value: value})
	}
	if err == nil && len(settings) > 0 {
		err = c.cfg.ZFS.SetAll(ctx, dataset, settings)
	}
	if err == nil {
		err = pool.RetryBusy(ctx, c.id, func() error { return c.cfg.ZFS.Rename(ctx, dataset, p.Dataset(c.id.Component)) })
	}
	if errors.Is(err, zfs.ErrExists) {
		return fault.New(fault.Exists, "dataset %s exists: choose another name", p.Dataset(c.id.Component))
	}
	c.indexClaim(p)
	if err != nil {
		return pool.WrapError(err, "complete volume %s", c.id)
	}
	_, r, err := c.pools.Load(ctx, c.id, pool.OnlyUsable)
	if err != nil {
		return err
	}
	defer c.keys.RelockOrLog(ctx, r)
	if r.DatasetKind() == volume.Filesystem && r.WantsKey() {
		_, err = p.EnsureMounted(ctx, r)
	}
	return err
}

// finalSettings returns the quota of a filesystem, or the mark that keeps nodes from formatting a zvol.
func (c creation) finalSettings(ctx context.Context, dataset string, isBlank bool) ([]zfs.Setting, error) {
	d, err := c.cfg.ZFS.Lookup(ctx, dataset)
	switch used := d.Bytes("referenced"); {
	case err != nil:
		return nil, err
	case c.Params.Kind() == volume.Disk:
		return record.Content{Written: !isBlank}.ChangedSettings(d)
	case used > c.bytes:
		return class.SizeSettings(c.Params, class.RoundUp(used+QuotaSlack, QuotaSlack)), nil
	}
	return class.SizeSettings(c.Params, c.bytes), nil
}
