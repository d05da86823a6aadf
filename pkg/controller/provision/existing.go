package provision

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// resolveConflict handles a dataset that already has the name of the new volume.
func (c creation) resolveConflict(ctx context.Context, p *pool.Pool, spec zfs.Spec) (volume.Volume, error) {
	d, err := c.cfg.ZFS.Get(ctx, spec.Name)
	if err != nil {
		return volume.Volume{}, pool.WrapError(err, "read volume %s", c.id)
	}
	r, ours := record.Read(c.id, d)
	if !ours {
		return c.recreatePartial(ctx, p, d, spec)
	}
	return c.reuseExisting(ctx, p, r)
}

// reuseExisting returns an existing volume if it matches the request. If the creation of the
// volume was interrupted, reuseExisting first performs the remaining steps.
func (c creation) reuseExisting(ctx context.Context, p *pool.Pool, r *record.Volume) (volume.Volume, error) {
	if r.Err != nil {
		return volume.Volume{}, r.Err
	}
	c = c.withProtocol(r.Params.Protocol)
	if c.from != nil {
		c = c.withSourceParams(r.Params)
	}
	if c.Params.KMS == "" {
		c.Params.KMS = r.Params.KMS
	}
	if diff := c.difference(r); diff != "" {
		return volume.Volume{}, fault.New(fault.Exists, "volume %s exists and was created by a different request: %s", c.id, diff)
	}
	if r.NeedsAdminKey() {
		return volume.Volume{}, r.AdminKeyError()
	}
	if err := c.complete(ctx, p, r); err != nil {
		// Convert a final error into a retryable error. After a final error, the orchestrator would
		// wrongly assume that the volume does not exist.
		if fault.IsFinal(err) && fault.Kind(err) != fault.Precondition {
			err = fault.New(fault.Unavailable, "volume %s exists but is not ready: %w", c.id, err)
		}
		return volume.Volume{}, err
	}
	return r.Describe(), nil
}

// difference compares a new CreateVolume request with the request that created the volume.
// It returns a description of the first mismatch, or "" if the requests are compatible.
func (c creation) difference(r *record.Volume) string {
	if encoded := record.EncodeName(c.request.Name); encoded != r.Name {
		return fmt.Sprintf("the name is %s, not %s", r.Name, encoded)
	}
	if was, is := r.Source.Requested(), c.request.Source; was != is {
		return fmt.Sprintf("the content source was %s and is now %s", was, is)
	}
	want := c.Params.Canonical()
	// Compare the protocol first. If the protocols differ, their default parameters also differ,
	// and the error would otherwise mention a parameter that the user never set.
	for _, key := range append([]string{"protocol"}, slices.Sorted(maps.Keys(class.Merge(want, r.Request.Parameters)))...) {
		if key == class.ParamKeepDeleted { // it can have changed since, and version 0.6.0 has not stored a zero
			continue
		}
		if was, is := r.Request.Parameters[key], want[key]; class.NormalizeValue(key, was) != class.NormalizeValue(key, is) {
			return fmt.Sprintf("parameter %s was %q and is now %q", key, was, is)
		}
	}
	if !class.SameCaps(r.Request.Capabilities, c.caps) {
		return fmt.Sprintf("the capabilities were %s and are now %s", strings.Join(r.Request.Capabilities, ", "), strings.Join(c.caps, ", "))
	}
	if size := c.request.Size; !size.Contains(r.CreatedBytes) {
		return fmt.Sprintf("its size was %s, but the request requires %s with a limit of %s", volume.Size(r.CreatedBytes), volume.Size(size.RequiredBytes), volume.Size(size.LimitBytes))
	}
	return ""
}

// findExisting looks for a volume that an earlier call to Create has already created. The
// boolean result reports whether the volume was found.
func (c creation) findExisting(ctx context.Context, p *pool.Pool) (volume.Volume, bool, error) {
	d, err := c.cfg.ZFS.Get(ctx, p.Dataset(c.id.Component))
	if errors.Is(err, zfs.ErrNotExist) {
		return volume.Volume{}, false, nil
	}
	if err != nil {
		return volume.Volume{}, false, pool.WrapError(err, "read volume %s", c.id)
	}
	r, ours := record.Read(c.id, d)
	if !ours {
		return volume.Volume{}, false, nil
	}
	v, err := c.reuseExisting(ctx, p, r)
	return v, true, err
}

// recreatePartial destroys an unfinished dataset and creates it again. A dataset is
// unfinished if power was lost before the kernel set its properties. Such a dataset cannot
// be reused, because its block size may differ from the requested block size.
func (c creation) recreatePartial(ctx context.Context, p *pool.Pool, d zfs.Dataset, spec zfs.Spec) (volume.Volume, error) {
	if err := c.removePartial(ctx, d); err != nil {
		return volume.Volume{}, err
	}
	if err := c.cfg.ZFS.Create(ctx, spec); err != nil {
		return volume.Volume{}, pool.WrapError(err, "create volume %s", c.id)
	}
	return c.finish(ctx, p, spec.Name)
}

// removePartial destroys d if it is empty and has no user properties. Otherwise it returns
// fault.Exists.
func (c creation) removePartial(ctx context.Context, d zfs.Dataset) error {
	foreign := fault.New(fault.Exists, "dataset %s exists and was not created by this driver: rename it, or choose another name", d.Name)
	if !d.HasNoUserProperties() {
		return foreign
	}
	empty, err := c.cfg.Host.LooksEmpty(ctx, d)
	if err != nil {
		return pool.WrapError(err, "inspect dataset %s", d.Name)
	}
	if !empty {
		return foreign
	}
	if err := c.cfg.ZFS.Destroy(ctx, d.Name); err != nil {
		if errors.Is(err, zfs.ErrDependents) {
			return foreign
		}
		return pool.WrapError(err, "replace the unfinished dataset %s", d.Name)
	}
	return nil
}

// complete performs the remaining steps of an interrupted creation.
func (c creation) complete(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	done, err := c.keys.Use(ctx, r)
	if err != nil {
		// The volume exists, so return an error that makes the orchestrator retry.
		return fault.New(fault.Unavailable, "%w", err)
	}
	defer done()
	if err := c.grow(ctx, r); err != nil {
		return err
	}
	if r.Params.Kind() == volume.Disk {
		return nil
	}
	dir, err := p.EnsureMounted(ctx, r)
	if err != nil || c.from != nil {
		return err
	}
	return pool.WrapError(c.cfg.Host.SetRoot(ctx, dir, r.Params.Root), "set owner and mode of volume %s", c.id)
}
