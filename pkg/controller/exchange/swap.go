package exchange

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/index"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// This file carries out a committed exchange. Each step reads what exists, so it can be repeated.

func (x *Exchanger) swapAll(ctx context.Context, pools []*pool.Pool, batch string) (warnings []string, _ error) {
	for _, p := range pools {
		list, err := op.Get(ctx, x.cfg.Pools.Read("read exchange", p.Name), func(ctx context.Context) ([]*record.Volume, error) { return p.Substitutes(ctx, batch) })
		if err != nil {
			return warnings, err
		}
		for _, in := range list {
			mark := in.Substitute()
			id := volume.ID{Pool: p.Name, Component: mark.ID}
			var doubts []string
			err := x.locked(ctx, id, in.ID, func(ctx context.Context) (err error) {
				doubts, err = x.swap(ctx, p, in.Dataset.Name, id)
				return err
			})
			if err != nil {
				return warnings, err
			}
			for _, doubt := range append(doubts, x.adjust(ctx, id, mark)...) {
				x.cfg.Pools.Log(id).WithField("cause", doubt).Warn("replaced volume needs attention")
				warnings = append(warnings, doubt)
			}
		}
	}
	return warnings, nil
}

// swap gives a dataset the ID. It copies the settings first, because the trash may evict the volume that has them.
func (x *Exchanger) swap(ctx context.Context, p *pool.Pool, dataset string, id volume.ID) (warnings []string, _ error) {
	if isDone := dataset == p.Dataset(id.Component); isDone {
		return nil, nil
	}
	in, inErr := x.find(ctx, p, dataset)
	out, outErr := x.find(ctx, p, p.Dataset(id.Component))
	hasOtherVolume := in != nil && out != nil && out.UUID != in.Substitute().For
	switch err := errors.Join(inErr, outErr); {
	case err != nil:
		return nil, err
	case in == nil || hasOtherVolume:
		return []string{fmt.Sprintf("volume %s was not replaced, because another program has changed its datasets", id)}, nil
	case out != nil:
		if err := x.retire(ctx, p, out, in); err != nil {
			return nil, err
		}
		if in, err = x.find(ctx, p, dataset); in == nil {
			return nil, errors.Join(err, fmt.Errorf("dataset %s is gone", dataset))
		}
	}
	warnings, err := x.rename(ctx, p, in, id)
	if err == nil {
		x.cfg.Pools.Log(id).WithFields(logrus.Fields{"uuid": in.UUID, "former": in.Substitute().For}).Info("replaced volume")
	}
	return warnings, err
}

// retire passes the settings of out to in, and moves out to the trash.
func (x *Exchanger) retire(ctx context.Context, p *pool.Pool, out, in *record.Volume) error {
	settings, err := inheritance(out, in, p.ImportState().Role.Generation)
	if err != nil {
		return err
	}
	if err := x.cfg.ZFS.SetAll(ctx, in.Dataset.Name, settings); err != nil {
		return pool.WrapError(err, "give the settings of volume %s to its replacement", out.ID)
	}
	if err := x.makeIdle(ctx, p, out); err != nil {
		return err
	}
	return x.cfg.Destroyer.RemoveDataset(ctx, p, out, x.cfg.Bin.Keep)
}

// inheritance returns only user properties, which ZFS sets together. The incoming volume keeps its UUID and its key.
func inheritance(out, in *record.Volume, generation uint64) ([]zfs.Setting, error) {
	name, nameErr := out.DecodedName()
	params := out.Params
	params.Encryption = in.Params.Encryption
	marks, marksErr := record.VolumeSettings(name, in.UUID, params, out.Request.Capabilities, out.CreatedBytes)

	now := in.Substitute().Time
	restored := record.ReadRestored(in.Dataset).Replacing(out.UUID).Retiring(out, in.UUID, now)
	restored.IsUnused, restored.IsImported, restored.Last = false, false, now
	assignment := out.Assignment()
	assignment.Former = assignment.Cluster
	claim, claimErr := record.ClaimSettings(record.ReadOwner(out.Dataset), assignment, restored)

	last := out.Choice()
	next := record.Choice{Cluster: last.Cluster, IsInformed: true}.Replacing(out.UUID, last.Number).Inheriting(last).Continuing(last.Continues...)
	choice, choiceErr := next.Following(in.UUID, in.Choice(), generation).Settings()
	policy, policyErr := in.ChangedPolicy(out.Policy.NoShorterThan(in.Policy), now)
	identity, identityErr := record.NewIdentity(in.Dataset, volume.NewUUID())
	return slices.Concat(marks, claim, choice, policy, identity, foreignProperties(out.Dataset)), errors.Join(nameErr, marksErr, claimErr, choiceErr, policyErr, identityErr)
}

// foreignProperties returns the marks of other tools, such as com.sun:auto-snapshot.
func foreignProperties(d zfs.Dataset) (list []zfs.Setting) {
	for _, name := range d.OwnPropertyNames("") {
		if value, _ := d.Own(name); strings.Contains(name, ":") && !strings.HasPrefix(name, volume.PropPrefix) {
			list = append(list, zfs.Setting{Name: name, Value: value})
		}
	}
	return list
}

func (x *Exchanger) rename(ctx context.Context, p *pool.Pool, in *record.Volume, id volume.ID) (warnings []string, _ error) {
	if isInTrash := in.ID == id; isInTrash {
		restored, err := x.cfg.Bin.RestoreLocked(ctx, p, in)
		return restored.Warnings, err
	}
	to := p.Dataset(id.Component)
	return nil, x.cfg.Destroyer.RemoveDataset(ctx, p, in, func(ctx context.Context, p *pool.Pool, in *record.Volume) error {
		err := pool.RetryBusy(ctx, id, func() error { return x.cfg.ZFS.Rename(ctx, in.Dataset.Name, to) })
		if err != nil && (errors.Is(err, zfs.ErrExists) || !x.cfg.Pools.DatasetExists(ctx, to)) {
			return pool.WrapError(err, "rename the replacement of volume %s", id)
		}
		p.Index.RenameVolume(in, to, index.Claim{Owner: record.ReadOwner(in.Dataset), Assignment: in.Assignment()})
		return nil
	})
}

// adjust gives the volume the size and the properties of the one that it has replaced. A failure leaves it usable.
func (x *Exchanger) adjust(ctx context.Context, id volume.ID, mark record.Substitute) (warnings []string) {
	if len(mark.Mutable) > 0 {
		if err := x.cfg.Provisioner.Modify(ctx, id.String(), mark.Mutable); err != nil {
			warnings = append(warnings, fmt.Sprintf("volume %s lacks its settings %v: %v", id, mark.Mutable, err))
		}
	}
	grow := provision.ExpandRequest{VolumeID: id.String(), Size: volume.Range{RequiredBytes: mark.ClaimedBytes}}
	if _, _, err := x.cfg.Provisioner.Expand(ctx, grow); err != nil {
		warnings = append(warnings, fmt.Sprintf("volume %s may be smaller than %s, so raise its claim's request: %v", id, volume.Size(mark.ClaimedBytes), err))
	}
	return warnings
}
