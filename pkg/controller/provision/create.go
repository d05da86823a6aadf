package provision

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/destroy"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/trash"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// CreateRequest holds the arguments of Create.
type CreateRequest struct {
	Name         string
	Size         volume.Range
	Capabilities []volume.Capability
	Parameters   map[string]string
	// Mutable contains the parameters that can be changed after creation. They override
	// Parameters. Create ignores them when it compares a request with an existing volume.
	Mutable map[string]string
	Source  volume.Source
	// Assignment, Restored and Choice are stored with a new volume unless they are empty. A retry does not compare them.
	Assignment record.Assignment
	Restored   record.Restored
	Choice     record.Choice
	// scheduled is empty, or names the snapshot of the source volume that provides the data.
	scheduled string
	// deleted is the source volume if that is no longer live. Its ID can be another volume's by now.
	deleted *record.Volume
}

// Create creates a volume but does not export it. If an earlier call has already created a
// volume with this name, Create returns that volume.
//
// Create returns fault.Invalid, fault.Range or fault.Exhausted if the request cannot be
// satisfied, and fault.NotFound if the source is missing. It returns fault.Exists if the
// existing volume does not match the request, and the message says which field differs.
// Create rolls back its changes after any error that the orchestrator treats as final.
func (pr *Provisioner) Create(ctx context.Context, req CreateRequest) (volume.Volume, error) {
	if req.Name == "" {
		return volume.Volume{}, fault.New(fault.Invalid, "the volume name is empty")
	}
	var err error
	if req.Parameters, err = class.Normalize(req.Parameters, class.KnownParameters()); err != nil {
		return volume.Volume{}, err
	}
	allowed, err := pr.rules.Variants(req.Parameters, req.Mutable, req.Capabilities)
	if err != nil {
		return volume.Volume{}, err
	}
	params := allowed[0].Params
	if err := class.CheckCapabilities(params.Protocol, req.Capabilities); err != nil {
		return volume.Volume{}, err
	}
	if err := req.Size.Check(); err != nil {
		return volume.Volume{}, err
	}
	from, err := pr.parseSource(req.Source)
	if err != nil {
		return volume.Volume{}, err
	}
	c := creation{
		provisioner: pr, cfg: &pr.cfg, pools: pr.pools, keys: pr.keys, destroyer: pr.destroyer, bin: pr.bin,
		id:      volume.ID{Pool: params.Pool, Component: volume.NameComponent(req.Name)},
		request: req,
		Variant: allowed[0],
		allowed: allowed,
		attempt: &attempt{},
		owner:   record.OwnerOf(req.Parameters),
		caps:    class.CanonicalCaps(params, req.Capabilities),
		from:    from,
	}
	if from == nil {
		if err := c.unlessExisting(ctx, c.CheckSelected("")); err != nil {
			return volume.Volume{}, err
		}
	}
	if err := c.checkMountOptions(ctx); err != nil {
		return volume.Volume{}, err
	}
	if err := c.checkTarget(ctx); err != nil {
		return volume.Volume{}, err
	}
	if from != nil && from.snapshot != "" {
		if err := pr.pools.AwaitSnapshots(ctx, from.volume.Pool); err != nil {
			return volume.Volume{}, err
		}
	}
	spec := op.Spec{What: "CreateVolume"}
	switch {
	case c.isFullCopy():
		spec.Timeout = copyTimeout // do not lock the source here: snapshotForCopy locks it briefly
	case from != nil:
		current := pr.snapshots.CurrentVolume(volume.SnapshotID{Volume: from.volume, Component: from.snapshot})
		spec.Shared = []string{from.volume.String(), current.String()}
	}
	return op.Get(ctx, pr.pools.Change(spec, c.id), func(detached context.Context) (volume.Volume, error) {
		if err := pr.failures.take(c.id, req); err != nil {
			return volume.Volume{}, err
		}
		v, err := c.runWithRoom(detached)
		if c.isFullCopy() && fault.IsFinal(err) && ctx.Err() != nil {
			pr.pools.Log(c.id).WithError(err).Warn("copy failed after its request had ended")
			pr.failures.keep(c.id, req, err)
		}
		return v, err
	})
}

// creation contains the validated request and the state of one call to Create.
type creation struct {
	provisioner *Provisioner
	// cfg, pools, keys, destroyer and bin are those of the provisioner.
	cfg       *Config
	pools     *pool.Set
	keys      *keyring.Keyring
	destroyer *destroy.Destroyer
	bin       *trash.Bin

	id      volume.ID
	request CreateRequest
	// Variant holds the protocol and the parameters in use. It is one of allowed.
	class.Variant
	allowed []class.Variant
	attempt *attempt
	owner   volume.Owner
	caps    []string
	// from identifies the source snapshot or volume. It is nil if there is no source.
	from  *sourceID
	bytes int64
}

// isFullCopy reports whether the volume is a full copy of a source.
func (c creation) isFullCopy() bool { return c.from != nil && c.Params.Full }

// run creates the volume. It undoes its changes if it fails with an error that the orchestrator
// treats as final (see fault.IsFinal).
func (c creation) run(ctx context.Context) (volume.Volume, error) {
	p, err := c.pools.Usable(c.id.Pool)
	if err != nil {
		return volume.Volume{}, err
	}
	if err := c.checkParent(ctx, p); err != nil {
		return volume.Volume{}, err
	}
	if err := c.bin.PrepareFor(ctx, p, c.Policy); err != nil {
		return volume.Volume{}, fault.Pending(err)
	}
	create := c.runEmpty
	if c.from != nil {
		create = c.runFromSource
	} else if c.Params.Encrypted {
		create = c.runEncrypted
	}
	v, err := create(ctx, p)
	if fault.IsFinal(err) {
		return volume.Volume{}, c.rollBack(ctx, p, err)
	}
	c.indexClaim(p)
	return v, err
}

// runEmpty creates a volume without a source.
func (c creation) runEmpty(ctx context.Context, p *pool.Pool) (volume.Volume, error) {
	var spec zfs.Spec
	var err error
	if c.bytes, err = class.SizeFor(c.Params, c.request.Capabilities, c.request.Size); err == nil {
		spec, err = c.spec(p, c.attempt.newUUID())
	}
	if err != nil && len(c.allowed) > 1 { // an earlier call may have created the volume with another allowed protocol
		if v, found, errBefore := c.findExisting(ctx, p); found || errBefore != nil {
			return v, errBefore
		}
	}
	if err != nil {
		return volume.Volume{}, err
	}
	release, err := c.admit(ctx, p)
	if err != nil {
		return volume.Volume{}, err
	}
	defer release()
	err = c.cfg.ZFS.Create(ctx, spec)
	if errors.Is(err, zfs.ErrExists) {
		return c.resolveConflict(ctx, p, spec)
	}
	if err != nil {
		return volume.Volume{}, pool.WrapError(err, "create volume %s", c.id)
	}
	return c.finish(ctx, p, spec.Name)
}

// spec returns the name and all properties of the new dataset, so that a single zfs command
// can create the dataset.
func (c creation) spec(p *pool.Pool, uuid string) (zfs.Spec, error) {
	c.attempt.demand.params, c.attempt.demand.bytes = c.Params, c.bytes
	spec := class.SizeSpec(c.Params, c.bytes)
	spec.Name = p.Dataset(c.id.Component)
	marks, err := record.VolumeSettings(c.request.Name, uuid, c.Params, c.caps, c.bytes)
	if err == nil {
		marks, err = record.NewClaims(c.Params, c.request.Size.RequiredBytes, c.bytes).AppendTo(marks)
	}
	if err != nil {
		return spec, err
	}
	policy, err := record.PolicySettings(c.Policy, time.Now())
	if err != nil {
		return spec, err
	}
	owner, err := record.ClaimSettings(c.owner, c.request.Assignment, c.request.Restored)
	if err != nil {
		return spec, err
	}
	choice, err := c.request.Choice.Settings()
	if err != nil {
		return spec, err
	}
	spec.Properties = slices.Concat(spec.Properties, marks, owner, policy, choice)
	for name, value := range c.Properties {
		spec.Properties = append(spec.Properties, zfs.Setting{Name: name, Value: value})
	}
	if c.Params.Kind() == volume.Disk {
		// Set volmode=dev, so that the storage host does not expose the partitions that a node
		// creates on the zvol.
		spec.Properties = append(spec.Properties, zfs.Setting{Name: "volmode", Value: "dev"})
		if c.from == nil {
			spec.Properties = append(spec.Properties, record.NewContent)
		}
		if sync := c.Properties["sync"]; c.Params.RisksWrites(sync) && c.Params.ZFS["sync"] != sync {
			spec.Properties = append(spec.Properties, zfs.Setting{Name: volume.PropSync, Value: class.ChosenSync})
		}
		return spec, nil
	}
	dir, err := p.Mountpoint(c.id.Component)
	if err == nil {
		err = pool.CheckSharePath(dir)
	}
	if err != nil {
		return spec, err
	}
	spec.Properties = append(spec.Properties,
		// Disable set-uid files and device nodes, because an NFS client could create them to gain
		// privileges on this host.
		zfs.Setting{Name: "setuid", Value: "off"},
		zfs.Setting{Name: "devices", Value: "off"},
		// Turn sharing off. An inherited value could export the volume to clients that it was never
		// published to.
		zfs.Setting{Name: "sharenfs", Value: "off"},
		zfs.Setting{Name: "sharesmb", Value: "off"},
	)
	return spec, nil
}

// finish returns the new volume. For a filesystem, it first mounts the dataset and sets the owner
// and mode of its root directory.
func (c creation) finish(ctx context.Context, p *pool.Pool, dataset string) (volume.Volume, error) {
	v := volume.Volume{ID: c.id.String(), CapacityBytes: c.bytes, Context: c.Params.WithFilesystemOf(c.caps).VolumeContext(), Source: c.request.Source}
	c.provisioner.warnOfIneffective(c.id, c.Properties, c.Params.Encrypted)
	c.provisioner.warnOfThickSchedule(c.id, c.Params, c.Policy)
	if c.Params.Encrypted {
		done, err := c.keys.UseDataset(ctx, c.id, dataset)
		if err != nil {
			return volume.Volume{}, err
		}
		defer done()
	}
	if c.Params.Kind() == volume.Disk {
		return v, nil
	}
	dir, err := p.Mountpoint(c.id.Component)
	if err != nil {
		return volume.Volume{}, err
	}
	mount := c.cfg.Host.MountNew
	if c.isFullCopy() || c.Params.Encrypted {
		mount = c.cfg.Host.Mount // the dataset can still be mounted under its temporary name
	}
	if err := mount(ctx, dataset, dir, p.WantsAtime(c.Properties["atime"])); err != nil {
		return volume.Volume{}, pool.WrapError(err, "mount volume %s", c.id)
	}
	if c.from != nil {
		return v, nil // keep the owner and mode of the source
	}
	if err := c.cfg.Host.SetRoot(ctx, dir, c.Params.Root); err != nil {
		return volume.Volume{}, pool.WrapError(err, "set owner and mode of volume %s", c.id)
	}
	return v, nil
}
