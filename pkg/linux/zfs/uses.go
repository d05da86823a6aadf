package zfs

import (
	"context"
	"errors"
	"slices"
	"strings"
)

// SnapshotUses lists the snapshots of all datasets below parent, even if Tarn did not create
// them. A single command reads three properties: clones, defer_destroy and userrefs (the
// number of holds, see zfs-hold(8)). SnapshotUses returns ErrNoParent if parent does not
// exist.
func (c *Client) SnapshotUses(ctx context.Context, parent string) ([]Dataset, error) {
	list, err := c.get(ctx, query{names: []string{parent}, scope: []string{"-r", "-t", "snapshot"}, properties: "clones,userrefs,defer_destroy"})
	if errors.Is(err, ErrNotExist) {
		err = withCause(err, ErrNoParent)
	}
	if err != nil {
		return nil, err
	}
	return filterBelow(list, parent), nil
}

// filterBelow removes the snapshots of parent itself from list.
func filterBelow(list []Dataset, parent string) []Dataset {
	return slices.DeleteFunc(list, func(d Dataset) bool { return strings.HasPrefix(d.Name, parent+"@") })
}
