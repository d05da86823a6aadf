package mover

import (
	"cmp"
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/adopt"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/importing"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// checkImport collects all that would stop Prepare or Move, and describes the future volume.
func (c *call) checkImport(ctx context.Context) error {
	if c.pool != nil {
		r, err := c.liveVolume()
		if c.addObstacles(err); err == nil {
			c.describe(r.Describe(), c.dataset)
		}
		return nil
	}
	if c.isDisk() != c.Source.IsDisk {
		return refusal("%s is a %s, which contradicts its PersistentVolume", c.dataset.Name, c.dataset.Type())
	}
	c.addObstacles(c.checkHost(ctx), c.checkOldShare(ctx), c.checkUsers(), c.checkSnapshotRoom(ctx))
	request, err := c.adoption()
	if c.addObstacles(err); err != nil {
		return nil //nolint:nilerr // it is an obstacle
	}
	request.DryRun = true
	v, err := c.Adopter.Adopt(ctx, request)
	if c.addObstacles(err); err != nil {
		return nil //nolint:nilerr // it is an obstacle
	}
	return c.checkDestination(ctx, v)
}

func (c *call) describe(v volume.Volume, inPool zfs.Dataset) {
	c.answer.Handle, c.answer.Attributes, c.answer.Zone = v.ID, v.Context, record.ReadZone(inPool)
}

func (c *call) checkUsers() error {
	users, err := c.Users(c.dataset.Name)
	if len(users) > 0 {
		return refusal("the storage host is using %s: end %s", c.dataset.Name, volume.ShortList(users))
	}
	return err
}

// snapshotBytes returns the space that the safety snapshot has yet to take. A thick dataset reserves that at once.
func (c *call) snapshotBytes() int64 {
	if c.pool != nil || c.Step == importing.Move {
		return 0
	}
	return room.SnapshotBytes(c.dataset)
}

func (c *call) checkSnapshotRoom(ctx context.Context) error {
	if c.snapshotBytes() == 0 {
		return nil
	}
	_, err := c.admitSnapshot(ctx)
	return err
}

// admitSnapshot returns the permit for the safety snapshot, or a refusal.
func (c *call) admitSnapshot(ctx context.Context) (room.Permit, error) {
	permit, err := c.Volumes.Room().AdmitSnapshots(ctx, room.SnapshotRequest{Purpose: room.ForImport, Datasets: []zfs.Dataset{c.dataset}})
	if s := permit.Shortage(c.dataset.Name); s != nil {
		err = refusal("the safety snapshot of a thick volume needs %s, but the pool can spare only %s: finish other imports, or run `zfs set refreservation=none %s`",
			volume.Size(s.NeededBytes).Rounded(), volume.Size(s.SpareBytes).Rounded(), c.dataset.Name)
	}
	return permit, err
}

func (c *call) checkDestination(ctx context.Context, v volume.Volume) error {
	p, err := c.Volumes.Pools().Usable(path.Dir(v.ID))
	if err != nil {
		return err
	}
	parent, err := p.ReadParent(ctx)
	if err != nil {
		return err
	}
	c.describe(v, parent)
	c.addObstacles(c.checkRename(ctx, p.Parent))
	if slices.Contains(c.ExceptPools, p.Name) {
		c.addObstacles(refusal("another host serves pool %q", p.Name))
	}
	if protocol := v.Context[volume.ContextProtocol]; protocol == volume.ISCSI && !c.Volumes.Publisher().IsLocalOnly() {
		c.addObstacles(c.kernel(ctx).CheckPortals(p.Endpoints(protocol)))
	}
	c.noteChanges(parent, v.CapacityBytes)
	return nil
}

// checkRename predicts whether ZFS can move the dataset below a parent (dsl_dir_rename_check).
func (c *call) checkRename(ctx context.Context, to string) error {
	needed := max(c.dataset.Bytes("used")+c.snapshotBytes(), c.dataset.Bytes("reservation"))
	for name := to; name == to || !strings.HasPrefix(c.dataset.Name, name+"/") && name != "."; name = path.Dir(name) {
		above, err := c.ZFS.Get(ctx, name)
		if err != nil {
			return pool.WrapError(err, "read %s", name)
		}
		if root := c.dataset.EncryptionRoot(); name == to && root != "" && root != c.dataset.Name && root != above.EncryptionRoot() {
			return refusal("%s shares the key of the encryption root %s, so ZFS cannot move it to %s: copy the claim, or use `tarn adopt` for a clone", c.dataset.Name, root, to)
		}
		if quota := above.Bytes("quota"); quota > 0 && !strings.HasPrefix(c.dataset.Name, name+"/") && quota < above.Bytes("used")+needed {
			return refusal("the quota of %s has no room for %s: raise it", name, volume.Size(needed).Rounded())
		}
	}
	return nil
}

// sizeBytes returns the size of the future volume.
func (c *call) sizeBytes() (int64, error) {
	if c.isDisk() {
		return c.dataset.Bytes("volsize"), nil
	}
	limit, used := cmp.Or(c.dataset.Bytes("refquota"), c.dataset.Bytes("quota")), c.dataset.Bytes("referenced")
	if c.journal != nil {
		limit = max(limit, c.journal.SizeBytes) // an interrupted move has removed the quota
	}
	switch size := max(c.SizeBytes, limit); {
	case used <= size:
		return size, nil
	case limit > 0: // ZFS lets the last write exceed a quota
		return used + provision.QuotaSlack, nil
	}
	return 0, refusal("%s holds %s, more than its claim's size, which Tarn would enforce: choose a size with `zfs set refquota=SIZE %[1]s`", c.dataset.Name, volume.Size(used).Rounded())
}

// adoption returns the request that turns the dataset into a volume of the claim's new class.
func (c *call) adoption() (r adopt.Request, err error) {
	r = adopt.Request{Dataset: c.dataset.Name, Name: c.Source.VolumeName(), Block: c.IsBlock, Warn: func(text string) { c.note("%s", text) }}
	r.As = volume.Owner{Namespace: c.Claim.Namespace, Claim: c.Claim.Claim}
	if r.SizeBytes, err = c.sizeBytes(); err != nil {
		return r, err
	}
	parameters := maps.Clone(c.Parameters)
	delete(parameters, class.ParamSelector) // the dataset's place decides
	r.Import = &adopt.Import{Parameters: parameters, Modes: c.Modes, ClaimedBytes: c.SizeBytes, Cluster: c.Cluster}
	return r, nil
}
