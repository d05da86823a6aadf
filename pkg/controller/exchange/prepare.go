package exchange

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/trash"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// This file does all that can refuse an exchange. None of it needs to be undone.

// CheckFit returns an error unless the claim of a volume can use data that was stored for another request.
func CheckFit(live *record.Volume, other record.Request) error {
	content := func(caps []string) string {
		return cmp.Or(strings.Join(slices.Compact(class.Filesystems(caps)), ", "), "raw blocks")
	}
	has, needs := other.Parameters["protocol"], live.Params.Protocol
	if has == needs && live.Params.Kind() == volume.Disk {
		has, needs = content(other.Capabilities), content(live.Request.Capabilities)
	}
	if has != needs {
		return fault.New(fault.Precondition, "that data has %s, but volume %s has %s: restore it beside the original with --as", volume.Printable(has), live.ID, needs)
	}
	return nil
}

// CheckReplaceable returns the reason why no exchange can take a volume, even once it is unpublished.
func CheckReplaceable(live *record.Volume) error {
	if live.HasOpenImport() {
		return fault.New(fault.Precondition, "the import of volume %s can still be undone: run `kubectl tarn import --finish` first", live.ID)
	}
	return cmp.Or(live.Err, live.PolicyErr)
}

func (x *Exchanger) prepareAll(ctx context.Context, pairs []Pair, batch string) error {
	for _, pair := range pairs {
		err := x.locked(ctx, pair.ID, pair.Incoming.ID, func(ctx context.Context) error { return x.prepare(ctx, pair, batch) })
		if err != nil {
			return err
		}
	}
	return nil
}

// locked waits for the calls that were running when the volumes were suspended.
func (x *Exchanger) locked(ctx context.Context, id, incoming volume.ID, work func(context.Context) error) error {
	spec := op.Spec{What: "replace", Keys: []string{trash.LockKey(x.cfg.Pools.Find(id.Pool))}, Background: true}
	return x.cfg.Pools.Change(spec, id, incoming).Do(ctx, work)
}

func (x *Exchanger) prepare(ctx context.Context, pair Pair, batch string) error {
	p, out, err := x.cfg.Pools.Load(ctx, pair.ID, pool.AllProperties|pool.AllowLocked)
	if err != nil {
		return err
	}
	in, err := x.find(ctx, p, pair.Incoming.Dataset.Name)
	if err != nil {
		return err
	}
	if in == nil || !isStillPair(pair, out, in) {
		return fault.New(fault.Aborted, "volume %s or its replacement has just changed: repeat the command", pair.ID)
	}
	if nodes := out.Nodes(); len(nodes) > 0 {
		return fault.New(fault.Precondition, "volume %s is published to %s: stop its workload", out.ID, strings.Join(nodes, ", "))
	}
	if err := cmp.Or(CheckReplaceable(out), in.Err, CheckFit(out, in.Request), x.checkMovable(p, in)); err != nil {
		return err
	}
	if err := errors.Join(x.makeIdle(ctx, p, out), x.makeIdle(ctx, p, in), x.cfg.Bin.PrepareToKeep(ctx, p)); err != nil {
		return err
	}
	if in.Trash != nil {
		x.cfg.Bin.Hold(ctx, in)
	}
	mark, err := record.Substitute{
		ID: pair.ID.Component, For: out.UUID, Selection: pair.Selection, Made: in.Substitute().Made, Batch: batch, Time: time.Now().UTC(),
		ClaimedBytes: out.ClaimedBytes(), Mutable: missingParameters(out, in),
	}.Setting()
	if err == nil {
		err = x.cfg.ZFS.SetAll(ctx, in.Dataset.Name, append(missingHandSet(out, in), mark))
	}
	return pool.WrapError(err, "prepare the replacement of volume %s", pair.ID)
}

func (x *Exchanger) checkMovable(p *pool.Pool, in *record.Volume) error {
	if in.Trash == nil {
		return nil
	}
	return trash.CheckRestorable(p, in)
}

// find returns nil if a dataset is missing, or is no volume.
func (x *Exchanger) find(ctx context.Context, p *pool.Pool, dataset string) (*record.Volume, error) {
	d, err := x.cfg.ZFS.Get(ctx, dataset)
	if errors.Is(err, zfs.ErrNotExist) {
		return nil, nil
	}
	id, _ := p.VolumeOf(dataset)
	r, _ := record.Read(id, d)
	return r, pool.WrapError(err, "read %s", dataset)
}

// makeIdle ends each use of an unpublished volume on this host, so that ZFS can rename it.
func (x *Exchanger) makeIdle(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	if r.Dataset.Name != p.Dataset(r.ID.Component) {
		return nil // it is in the trash
	}
	if err := p.InterruptJobs(ctx, r.ID, "a replacement"); err != nil {
		return err
	}
	if err := x.cfg.Publisher.Unexport(ctx, p, r); err != nil {
		return err
	}
	if err := x.cfg.Publisher.Local().EnsureUnused(ctx, p, r); err != nil {
		return err
	}
	if r.DatasetKind() == volume.Filesystem {
		return x.cfg.Pools.Unmount(ctx, r)
	}
	return nil
}

// missingParameters returns the mutable parameters that a user has set on out, and that in lacks.
func missingParameters(out, in *record.Volume) map[string]string {
	missing := map[string]string{}
	for _, key := range class.MutableParameters(out.Params.Protocol) {
		name, isProperty := strings.CutPrefix(key, "zfs.")
		wanted, isSet := out.Dataset.Own(name)
		isAutomatic := name == "sync" && class.HasAutomaticSync(out.Dataset)
		isUserChoice := isProperty && isSet && !isAutomatic
		if present, _ := in.Dataset.Stored(name); isUserChoice && present != wanted {
			missing[key] = wanted
		}
	}
	return missing
}

// handSet lists the properties that no parameter sets, and that change how a dataset can be used (zfsprops(7)).
var handSet = []string{"aclinherit", "aclmode", "devices", "exec", "nbmand", "redundant_metadata", "relatime", "setuid", "snapdev", "snapdir", "special_small_blocks"}

// missingHandSet returns those of them that an administrator has set on out, and that in lacks.
func missingHandSet(out, in *record.Volume) (list []zfs.Setting) {
	for _, name := range handSet {
		wanted, isSet := out.Dataset.Own(name)
		if present, _ := in.Dataset.Own(name); isSet && present != wanted {
			list = append(list, zfs.Setting{Name: name, Value: wanted})
		}
	}
	return list
}

// isStillPair reports whether two volumes are those of a pair, and in can still replace out.
func isStillPair(pair Pair, out, in *record.Volume) bool {
	if in.UUID != pair.Incoming.UUID || out.UUID != pair.Outgoing {
		return false
	}
	if isExchanged := out.UUID == in.UUID; isExchanged {
		return false
	}
	isPredecessorInTrash := in.ID == pair.ID && in.Trash != nil
	return in.IsWaitingFor(out) || isPredecessorInTrash
}
