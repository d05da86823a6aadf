package provision

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// addNewKey generates a random key, and adds the key and its key record to spec.
func (c creation) addNewKey(ctx context.Context, spec *zfs.Spec) error {
	spec.Key = zfs.NewKey()
	wrapped, err := c.keys.Wrap(ctx, c.Params.KMS, spec.Key)
	if err != nil {
		return fmt.Errorf("cannot create volume %s: %w", c.id, err)
	}
	return record.Key{ID: volume.NewUUID(), Current: wrapped}.AddTo(spec)
}

// runEncrypted creates an empty encrypted volume. The kernel creates a dataset and sets its
// properties in two steps, so a crash could leave a dataset without its key record. The dataset
// is therefore created in IncomingDir, like an unfinished copy. It gets the volume's name only
// after its key record has been read back.
func (c creation) runEncrypted(ctx context.Context, p *pool.Pool) (volume.Volume, error) {
	v, found, err := c.resolveCopyConflict(ctx, p)
	if found || err != nil {
		return v, err
	}
	if c, err = c.withKMS(); err != nil {
		return volume.Volume{}, err
	}
	if c.bytes, err = class.SizeFor(c.Params, c.request.Capabilities, c.request.Size); err != nil {
		return volume.Volume{}, err
	}
	spec, err := c.spec(p, c.attempt.newUUID())
	if err == nil {
		err = c.addNewKey(ctx, &spec)
	}
	defer clear(spec.Key)
	if err != nil {
		return volume.Volume{}, err
	}
	release, err := c.admit(ctx, p)
	if err != nil {
		return volume.Volume{}, err
	}
	defer release()
	final := spec.Name
	spec.Name = zfs.PartialName(p.Incoming(c.id))
	p.Index.BeginCopy(c.id, func() {})
	defer p.Index.EndCopy(c.id)
	if err = c.createUnfinished(ctx, p, spec); err == nil {
		err = c.cfg.ZFS.Rename(ctx, spec.Name, final)
	}
	if err != nil {
		return volume.Volume{}, pool.WrapError(err, "create volume %s", c.id)
	}
	p.Index.DropCopy(c.id)
	return c.finish(ctx, p, final)
}

// createUnfinished creates a dataset in IncomingDir and verifies its key record. If an
// interrupted call left a dataset with this name, that dataset is destroyed first.
func (c creation) createUnfinished(ctx context.Context, p *pool.Pool, spec zfs.Spec) error {
	err := c.cfg.ZFS.Create(ctx, spec)
	if exists := errors.Is(err, zfs.ErrExists); exists || errors.Is(err, zfs.ErrNoParent) {
		if exists {
			err = c.cfg.ZFS.DropCopy(ctx, p.Incoming(c.id))
		} else {
			err = c.pools.CreateContainer(ctx, p.Dataset(record.IncomingDir))
		}
		if err == nil {
			err = c.cfg.ZFS.Create(ctx, spec)
		}
	}
	if err != nil {
		return err
	}
	d, err := c.cfg.ZFS.Get(ctx, spec.Name)
	if err != nil {
		return err
	}
	if _, err := record.ReadKey(d); err != nil {
		return fmt.Errorf("ZFS did not store the property %s", volume.PropKey)
	}
	return nil
}

// addCopyKey gives an encrypted full copy its key. The key of an interrupted copy is reused if
// possible, so that the copy can resume.
func (c creation) addCopyKey(ctx context.Context, spec *zfs.Spec) error {
	if !c.Params.Encrypted {
		return nil
	}
	d, err := c.cfg.ZFS.Get(ctx, zfs.PartialName(spec.Name))
	if err != nil && !errors.Is(err, zfs.ErrNotExist) && !errors.Is(err, zfs.ErrNoParent) {
		return pool.WrapError(err, "read the unfinished copy of volume %s", c.id)
	}
	if k, err := record.ReadKey(d); err == nil && k.Current.KMS == c.Params.KMS {
		// Reuse the record only if its key opens the unfinished copy. Otherwise the finished volume
		// could be encrypted with one key while its record stores another.
		err = c.keys.TryKeys(ctx, d.Name, k, func(ctx context.Context, root string, key []byte) error {
			spec.Key = slices.Clone(key)
			return c.cfg.ZFS.CheckKey(ctx, root, key)
		})
		if err == nil {
			return k.AddTo(spec)
		}
		if fault.Kind(err) != fault.Precondition {
			return err
		}
	}
	return c.addNewKey(ctx, spec)
}

// addSharedKey copies the key record of the source into the spec of a linked clone. It takes
// the key's lock in shared mode, because a concurrent rekey would leave the clone with an
// outdated record. The caller must call release after it has created the clone.
func (c creation) addSharedKey(ctx context.Context, o *origin, spec *zfs.Spec) (release func(), err error) {
	read := func() (record.Key, error) {
		d, err := c.cfg.ZFS.Lookup(ctx, o.dataset)
		if err != nil {
			return record.Key{}, err
		}
		return record.ReadKey(d)
	}
	k, err := read()
	if err != nil {
		return nil, err
	}
	if release, err = c.keys.Share(ctx, k.ID); err != nil {
		return nil, err
	}
	if k, err = read(); err == nil {
		err = k.AddTo(spec)
	}
	if err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// readSourceKMS sets o.params.KMS to the KMS that wraps the source's key now, which differs from
// the stored request after `tarn keys rewrap --to`. A request that names the original KMS keeps
// it, so that the source's own class can still clone the source.
func (c creation) readSourceKMS(ctx context.Context, o *origin) error {
	if !o.params.Encrypted || c.request.Parameters["kms"] == o.params.KMS {
		return nil
	}
	d, err := c.cfg.ZFS.Lookup(ctx, o.dataset)
	if errors.Is(err, zfs.ErrNotExist) {
		return nil // UseDataset reports that the source is being deleted
	}
	if k, damage := record.ReadKey(d); damage == nil {
		o.params.KMS = k.Current.KMS
	}
	return pool.WrapError(err, "read %s", o.label)
}

// withKMS checks that the KMS of a new encrypted volume is configured. If the request names no
// KMS and exactly one is configured, the returned copy of c uses that KMS.
func (c creation) withKMS() (creation, error) {
	names := c.cfg.KMS.Names()
	switch {
	case !c.Params.Encrypted || c.cfg.KMS.Find(c.Params.KMS) != nil:
	case len(names) == 0:
		return c, fault.New(fault.Invalid, "cannot encrypt volume %s: no KMS is configured; add one under kms in the controller's configuration", c.id)
	case c.Params.KMS == "" && len(names) == 1:
		c.Params.KMS = names[0]
	case c.Params.KMS == "":
		return c, fault.New(fault.Invalid, "parameter kms is required because more than one KMS is configured: choose one of %s", strings.Join(names, ", "))
	default:
		return c, class.InvalidParam("kms", c.Params.KMS, "the name of a configured KMS: "+strings.Join(names, ", "))
	}
	return c, nil
}

// checkSharedKey returns an error if a linked clone of o cannot have the given parameters.
func (o *origin) checkSharedKey(e class.Encryption) error {
	var difference string
	switch from := o.params.Encryption; {
	case e == from:
		return nil
	case !from.Encrypted:
		difference = "parameter encryption is on, but " + o.label + " has no key of its own"
	case !e.Encrypted:
		difference = "parameter encryption is off, but " + o.label + " is encrypted"
	case e.KMS != from.KMS:
		difference = "parameter kms is " + volume.Printable(e.KMS) + ", but " + o.label + " uses " + from.KMS
	default:
		difference = "parameter relock differs from that of " + o.label
	}
	return fault.New(fault.Invalid, "%s: a linked clone shares the encryption of its source; remove the parameter, or use cloneMode full to copy the data", difference)
}
