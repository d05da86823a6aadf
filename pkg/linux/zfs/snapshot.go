package zfs

import (
	"context"
	"slices"
	"strings"

	gozfs "github.com/mistifyio/go-zfs/v4"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// SnapshotSpec describes snapshots to create atomically.
type SnapshotSpec struct {
	// Names have the form "dataset@snapshot". The datasets must be distinct and in the same
	// pool.
	Names []string
	// Properties are user properties to set on each snapshot. ZFS rejects native properties.
	Properties []Setting
}

// Snapshot atomically creates the snapshots with their properties.
//
// It returns ErrNotExist for a missing dataset, ErrExists for an existing snapshot, and
// ErrBusy for a dataset that is being received. ErrNoSpace means that the pool cannot hold
// both the snapshot and the dataset's reservation. Other errors include ErrSuspended and
// ErrBadValue.
func (c *Client) Snapshot(ctx context.Context, s SnapshotSpec) error {
	args := []string{"snapshot"}
	for _, p := range s.Properties {
		args = append(args, "-o", p.Name+"="+p.Value)
	}
	_, err := c.run.Run(ctx, run.Cmd{Tool: "zfs", Args: append(args, s.Names...)})
	if err == nil {
		return nil
	}
	about := slices.Clone(s.Names)
	for _, name := range s.Names {
		dataset, _, _ := strings.Cut(name, "@")
		// Check for a missing dataset. zfs(8) reports this error under the dataset's name rather
		// than the snapshot's name, and appends usage text.
		if text, ok := textAfterName(run.Stderr(err), dataset); ok && text == notExistText {
			return &causeError{cause: ErrNotExist, err: err}
		}
		about = append(about, dataset)
	}
	return classify(err, "", about...)
}

// Snapshots uses a single command to list the snapshots of all datasets below parent. It
// returns ErrNoParent if parent does not exist.
//
// Only local and received properties are read, and a snapshot that has no such property is
// omitted. Most snapshots that other tools created are therefore not listed. Snapshots of
// zvols are always listed, because they have a volsize property.
func (c *Client) Snapshots(ctx context.Context, parent string) ([]Dataset, error) {
	list, err := c.listOwn(ctx, parent, "-r", "-t", "snapshot")
	if err != nil {
		return nil, err
	}
	return filterBelow(list, parent), nil
}

// DestroyDeferred marks a snapshot for destruction (`zfs destroy -d`). ZFS destroys the
// snapshot as soon as it has no clones and no user holds. Until then, the snapshot has
// defer_destroy set and can still be renamed, cloned, held or marked again. The error is
// ErrNotExist for a missing snapshot and ErrNoParent for a missing dataset.
func (c *Client) DestroyDeferred(ctx context.Context, snapshot string) error {
	if err := checkSingleSnapshot(snapshot); err != nil {
		return err
	}
	return c.destroy(ctx, snapshot, gozfs.DestroyDeferDeletion)
}

// checkSingleSnapshot rejects names that zfs-destroy(8) would expand to several snapshots:
// the list "a@b,c" and the range "a@b%c".
func checkSingleSnapshot(name string) error {
	if _, snapshot, ok := strings.Cut(name, "@"); ok && strings.ContainsAny(snapshot, "%,") {
		return &causeError{cause: ErrNotExist, err: &run.Error{Line: "zfs destroy " + name, Code: -1, Err: errNotSingleSnapshot}}
	}
	return nil
}
