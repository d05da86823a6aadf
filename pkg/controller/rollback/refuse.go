package rollback

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// refusals returns all reasons against a rollback. They include the reasons for which ZFS would
// refuse it, because ZFS would report those only after the newer snapshots are gone.
func (rv *Reverter) refusals(ctx context.Context, s state) ([]string, error) {
	list := []string{}
	for _, check := range []func(context.Context, state) (string, error){checkNewer, rv.checkFormatted, checkSize, rv.checkSpace, rv.checkUnpublished} {
		reason, err := check(ctx, s)
		if err != nil {
			return nil, err
		}
		if reason != "" {
			list = append(list, reason)
		}
	}
	return list, nil
}

func checkNewer(_ context.Context, s state) (string, error) {
	var names []string
	for _, n := range s.plan.Newer {
		if n.Obstacle != "" {
			names = append(names, volume.Printable(n.Label()))
		}
	}
	if len(names) == 0 {
		return "", nil
	}
	return fmt.Sprintf("ZFS can return only to its newest snapshot, and newer ones are needed (%s): remove what needs them, or restore into a new volume",
		volume.ShortList(names)), nil
}

// checkFormatted refuses a blank snapshot of a disk that is used as a filesystem. No node formats a
// disk twice, so the volume could never be staged again.
func (rv *Reverter) checkFormatted(ctx context.Context, s state) (string, error) {
	r, bytes := s.volume, s.target.Bytes("logicalreferenced")
	if r.DatasetKind() != volume.Disk || bytes > record.MaxBlankBytes {
		return "", nil
	}
	content, known := record.StoredContent(r.Dataset)
	if content.Formatter == "" && isRawBlock(r) {
		return "", nil
	}
	blank := content.BlankBytes
	if !known || blank == 0 {
		var err error
		if blank, err = rv.cfg.Host.BlankBytes(ctx, r.Dataset); err != nil {
			return "", pool.WrapError(err, "check whether snapshot %s is blank", s.target.Name)
		}
	}
	if record.HasGrown(r.Params, bytes, blank) {
		return "", nil
	}
	return "the snapshot is from before the first mkfs, and a disk is never formatted twice: use a later snapshot, or create a new claim for an empty volume", nil
}

// isRawBlock reports whether the volume was requested only as a block device.
func isRawBlock(r *record.Volume) bool {
	return !slices.ContainsFunc(r.Request.Capabilities, func(text string) bool {
		c, ok := volume.ParseCapability(text)
		return !ok || c.Type != volume.Block
	})
}

// checkSize refuses a rollback after which the volume could not have its current size.
func checkSize(_ context.Context, s state) (string, error) {
	r, needed := s.volume, s.target.Bytes("volsize")
	if r.DatasetKind() == volume.Filesystem {
		needed = s.target.Bytes("referenced") // the last write to a full volume can exceed its quota
	}
	if r.SizeBytes > 0 && needed > r.SizeBytes {
		return fmt.Sprintf("the snapshot needs %s, but the volume has %s: expand the claim first", volume.Size(needed), volume.Size(r.SizeBytes)), nil
	}
	if readonly, _ := r.Dataset.Value("readonly"); readonly == "on" && s.shrinks() {
		return fmt.Sprintf("the zvol has readonly=on, so its size could not be restored: run `zfs set readonly=off %s`", r.Dataset.Name), nil
	}
	return "", nil
}

// checkSpace refuses a thick volume whose pool is too full. Until the discarded data is freed, it
// needs space next to the full reservation, as if a snapshot held it (dsl_dataset_rollback_check).
// Destroying newer snapshots never frees less space than it adds to this need.
func (rv *Reverter) checkSpace(ctx context.Context, s state) (string, error) {
	needed := room.SnapshotBytes(s.volume.Dataset)
	if needed <= 0 {
		return "", nil
	}
	available, err := rv.cfg.Host.Available(ctx, s.pool.Parent)
	if err != nil || needed <= available {
		return "", pool.WrapParentError(s.pool, err, "read the free space of pool %q", s.pool.Name)
	}
	return fmt.Sprintf("the volume is thick, so the rollback briefly needs %s of free space, but pool %s has %s: free up space",
		volume.Size(needed).Rounded(), s.pool.Name, volume.Size(available).Rounded()), nil
}

// checkUnpublished refuses a volume that a node may be using. A node can still use an export whose
// publication was removed by hand.
func (rv *Reverter) checkUnpublished(ctx context.Context, s state) (string, error) {
	r := s.volume
	if nodes := r.Nodes(); len(nodes) > 0 {
		return fmt.Sprintf("it is published to %s: stop its pods, and wait until its VolumeAttachments are gone", report.JoinNames(nodes)), nil
	}
	if err := rv.cfg.Local.CheckUnused(ctx, s.pool, r); errors.Is(err, fault.Precondition) {
		return err.Error(), nil
	} else if err != nil {
		return "", err
	}
	exporter := rv.cfg.Exporters[r.Params.Protocol]
	if exporter == nil {
		return "", nil
	}
	st, exported, err := exporter.Status(ctx, r.ExportID)
	if err != nil {
		return "", fmt.Errorf("cannot check whether volume %s is exported: %w", r.ID, err)
	}
	if !exported {
		return "", nil
	}
	return fmt.Sprintf("it is not published, but still exported (clients: %s): retry after the daemon's next reconcile", strings.Join(st.Clients, ", ")), nil
}
