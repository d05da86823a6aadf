package provision

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Modify sets the given mutable parameters of a volume. It is idempotent.
//
// It returns fault.Invalid if a parameter is unknown or immutable, or if ZFS refuses a
// value. When ZFS refuses one value, it may already have applied others, so Modify restores
// the previous values.
func (pr *Provisioner) Modify(ctx context.Context, volumeID string, mutable map[string]string) error {
	id, err := pr.pools.ParseVolumeID(volumeID)
	if err != nil {
		return err
	}
	if len(mutable) == 0 {
		return fault.New(fault.Invalid, "mutable_parameters are missing; the mutable parameters are %s", strings.Join(class.MutableParameters(""), ", "))
	}
	return pr.pools.Change(op.Spec{What: "ControllerModifyVolume"}, id).Do(ctx, func(ctx context.Context) error {
		p, rec, err := pr.pools.Load(ctx, id, pool.AllProperties) // Lookup omits most of the mutable properties
		if err != nil {
			return err
		}
		want, err := class.ParseMutable(rec.Params.Protocol, mutable)
		if err != nil {
			return err
		}
		policy, settings, err := pr.changePolicy(rec, mutable)
		if err == nil {
			err = pr.bin.PrepareFor(ctx, p, policy)
		}
		if err != nil {
			return err
		}
		changed, err := rec.Params.WithKeepDeletedOf(mutable, policy)
		if err != nil {
			return err
		}
		if changed.KeepDeleted != rec.Params.KeepDeleted || changed.SkipsTrash != rec.Params.SkipsTrash {
			request, err := rec.WithKeepDeleted(changed.KeepDeleted)
			if err != nil {
				return err
			}
			settings = append(settings, request)
		}
		for _, s := range settings {
			want[s.Name] = s.Value
		}
		if _, isMarked := rec.Dataset.Own(volume.PropSync); isMarked && want["sync"] != "" || rec.Params.RisksWrites(want["sync"]) {
			want[volume.PropSync] = class.ChosenSync
		}
		if err := pr.modify(ctx, rec, want); err != nil {
			return err
		}
		if rec.Policy.Backup != "" && policy.Backup != rec.Policy.Backup {
			if err := p.InterruptJobs(ctx, id, "a change of its backup target"); err != nil {
				return err
			}
		}
		pr.warnOfThickSchedule(id, rec.Params, policy)
		pr.warnOfIneffective(id, class.Merge(class.OwnProperties(rec.Dataset), want), rec.Dataset.EncryptionRoot() != "")
		if atime, ok := want["atime"]; ok {
			return pr.remount(ctx, rec, atime != "off")
		}
		return nil
	})
}

// remount applies the atime property to a mounted volume. Modify calls it even if the
// property is unchanged, because an interrupted call may have set the property without
// remounting.
func (pr *Provisioner) remount(ctx context.Context, r *record.Volume, atime bool) error {
	dir, mounted, err := pr.cfg.Host.MountedAt(ctx, r.Dataset.Name)
	if err != nil || !mounted {
		return err
	}
	return pool.WrapError(pr.cfg.Host.Remount(ctx, dir, atime), "modify volume %s", r.ID)
}

// modify sets the given ZFS properties on the volume. It skips properties that already have
// the desired value.
func (pr *Provisioner) modify(ctx context.Context, r *record.Volume, want map[string]string) error {
	list := markGrownRecords(r.Dataset, want)
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if have, _ := r.Dataset.Own(name); have != want[name] {
			list = append(list, zfs.Setting{Name: name, Value: want[name]})
		}
	}
	if len(list) == 0 {
		return nil
	}
	err := pr.cfg.ZFS.SetAll(ctx, r.Dataset.Name, list)
	if err == nil {
		return nil
	}
	refused := pool.WrapError(err, "modify volume %s", r.ID)
	if fault.Kind(refused) == fault.NotFound || fault.Kind(refused) == fault.Unavailable {
		return refused
	}
	if err := pr.pools.RestoreProperties(ctx, r, list); err != nil {
		return fault.New(fault.Unavailable, "%w; the rollback also failed: %s; retry the request", refused, err)
	}
	return refused
}

// markGrownRecords returns the mark that replication needs if the recordsize grows. A round also detects that, but a
// volume can get its first copy years later.
func markGrownRecords(d zfs.Dataset, want map[string]string) []zfs.Setting {
	size, err := strconv.ParseInt(want["recordsize"], 10, 64)
	if _, isMarked := d.Own(volume.PropMixedRecords); err == nil && size > d.Bytes("recordsize") && !isMarked {
		return []zfs.Setting{{Name: volume.PropMixedRecords, Value: "yes"}}
	}
	return nil
}
