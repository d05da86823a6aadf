package restore

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// This file names a restored volume, and recognizes the result of an earlier restore.

// maxCopies limits the volumes that one claim can have from one backup.
const maxCopies = 100

// identify sets the name and the claim of the request. It returns an existing volume that makes the restore
// unnecessary, or nil.
func (h *Host) identify(ctx context.Context, req *provision.FillRequest, b catalog.Backup, o Options) (*record.Volume, error) {
	req.Name, req.Owner = b.Name, b.Owner
	if o.As == "" {
		return h.findOriginal(ctx, req.ID(), b, o)
	}
	owner, err := ownerFor(b, o.As)
	if err != nil {
		return nil, err
	}
	for n := range maxCopies {
		owner.Volume = copyName(b, owner, n, o.Salvage != nil)
		req.Name, req.Owner = owner.Volume, owner
		v, isIntact, err := h.Inspect(ctx, req.ID())
		if err != nil || v == nil {
			return v, err
		}
		if isAsRequested := isIntact && v.Params.Encrypted == req.Params.Encrypted; isAsRequested {
			return v, nil
		}
	}
	return nil, fault.New(fault.Exists, "claim %s has %d copies of this backup: remove some with `tarn backup discard`, or name another claim with --as", owner, maxCopies)
}

func (h *Host) findOriginal(ctx context.Context, id volume.ID, b catalog.Backup, o Options) (*record.Volume, error) {
	v, isIntact, err := h.Inspect(ctx, id)
	if err != nil || v == nil {
		return nil, err
	}
	if isFromBackup := record.ReadRestored(v.Dataset).Backup == b.ID(); isFromBackup {
		if isIntact || o.KeepsWritten || isGrownAndUnused(v) {
			return v, nil
		}
	}
	if isOriginal := v.UUID == b.UUID; isOriginal {
		if isIntact || o.Resumes {
			return v, nil
		}
	}
	return nil, fault.New(fault.Exists, "volume %s exists, and a restore never overwrites it: name another claim with --as", v.ID)
}

func ownerFor(b catalog.Backup, as string) (volume.Owner, error) {
	o := volume.Owner{Namespace: b.Owner.Namespace, Claim: as}
	if namespace, claim, ok := strings.Cut(as, "/"); ok {
		o.Namespace, o.Claim = namespace, cmp.Or(claim, b.Owner.Claim)
	}
	if !volume.ValidSubdomain(o.Namespace) || strings.Contains(o.Namespace, ".") || !volume.ValidSubdomain(o.Claim) {
		return o, fault.New(fault.Invalid, "--as is %q; it must be a valid NAMESPACE/CLAIM", volume.Printable(as))
	}
	return o, nil
}

// copyName returns the name for a claim's copy of a backup, after n earlier ones. The backups of an idle volume
// give the same name. A salvage gives another, so that its copy never stands in for that of a healed backup.
func copyName(b catalog.Backup, o volume.Owner, n int, isSalvage bool) string {
	text := b.Data + " " + o.String() + strings.Repeat(" again", n)
	if isSalvage {
		text += " salvaged"
	}
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%s%x", catalog.CopyPrefix, sum[:8])
}

// Inspect returns the volume with an ID, or nil. isIntact is true if it is a restored volume that nothing has written.
func (h *Host) Inspect(ctx context.Context, id volume.ID) (v *record.Volume, isIntact bool, err error) {
	unlock, err := h.finishing.Lock(ctx, id.String())
	if err != nil {
		return nil, false, fmt.Errorf("cannot wait for the restore of volume %s: %w", id, err)
	}
	defer unlock()
	return h.inspect(ctx, id)
}

func (h *Host) inspect(ctx context.Context, id volume.ID) (v *record.Volume, isIntact bool, err error) {
	if v, err = h.load(ctx, id); err != nil {
		return nil, false, fault.IgnoreNotFound(err)
	}
	if !v.Use(time.Now()).IsUnused {
		return v, false, nil
	}
	bytes, isKnown, err := h.WrittenBytes(ctx, v)
	return v, isKnown && bytes == 0, err
}

// WrittenBytes returns how much of a volume has changed since its restore. isKnown is false without the bookmark, for
// which a full pool can lack the room.
func (h *Host) WrittenBytes(ctx context.Context, v *record.Volume) (bytes int64, isKnown bool, err error) {
	states, err := op.Get(ctx, h.Pools.Read("restore", v.ID.Pool), func(ctx context.Context) (map[string]zfs.Dataset, error) {
		if err := h.ZFS.Sync(ctx, v.Dataset.Name); err != nil {
			return nil, err
		}
		return h.ZFS.Effective(ctx, []string{v.Dataset.Name}, []string{record.WrittenSinceRestore})
	})
	text, _ := states[v.Dataset.Name].Value(record.WrittenSinceRestore)
	bytes, parseErr := strconv.ParseInt(text, 10, 64)
	return bytes, err == nil && parseErr == nil && bytes >= 0, pool.WrapError(err, "read the changes of volume %s", v.ID)
}

// markUnwritten creates the bookmark by which Inspect detects writes on the storage host.
func (h *Host) markUnwritten(ctx context.Context, p *pool.Pool, v *record.Volume) {
	defer h.Provisioner.Room().PauseEvictions(p)()
	id, release := h.Scratch.Reserve(ctx, p)
	var snapshots []string
	err := h.Pools.ChangeHistory("restore", p.Name).Do(ctx, func(ctx context.Context) error {
		permit, err := h.Provisioner.Room().AdmitSnapshots(ctx, room.SnapshotRequest{Purpose: room.ForBackup, Pool: p, Datasets: []zfs.Dataset{v.Dataset}})
		if err != nil || permit.Shortage(v.Dataset.Name) != nil {
			return err
		}
		snapshots = []string{v.Dataset.Name + "@" + record.BackupPrefix + id}
		failures, err := permit.TakeEach(ctx, h.ZFS, snapshots)
		if err = cmp.Or(err, failures[snapshots[0]]); err != nil {
			return err
		}
		return h.ZFS.Bookmark(ctx, snapshots[0], record.RestoredBookmark)
	})
	release(snapshots...)
	if err != nil {
		h.Pools.Log(v.ID).WithError(err).Warn("cannot create the bookmark of a restored volume")
	}
}
