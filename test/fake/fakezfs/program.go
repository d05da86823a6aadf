package fakezfs

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// SnapshotEach implements controller.ZFS.
func (f *ZFS) SnapshotEach(ctx context.Context, snapshots []string) (map[string]error, error) {
	return f.each(ctx, "snapshot", snapshots, func(name string) error { return f.takeSnapshots(zfs.SnapshotSpec{Names: []string{name}}) })
}

// DestroyEach implements controller.ZFS.
func (f *ZFS) DestroyEach(ctx context.Context, snapshots []string) (map[string]error, error) {
	return f.each(ctx, "destroy", snapshots, func(name string) error {
		n, err := f.find(name)
		if err != nil {
			return err
		}
		return f.destroySnapshot(n)
	})
}

// each simulates a channel program. It runs no command for an empty list.
func (f *ZFS) each(ctx context.Context, verb string, names []string, change func(string) error) (map[string]error, error) {
	failures := map[string]error{}
	if len(names) == 0 {
		return failures, nil
	}
	return do(ctx, f, verb, strings.Join(names, " "), func() (map[string]error, error) {
		for _, name := range names {
			if err := change(name); err != nil {
				failures[name] = err
			}
		}
		return failures, nil
	})
}

// Timeline implements controller.ZFS.
func (f *ZFS) Timeline(ctx context.Context, parent string) ([]zfs.Dataset, error) {
	return do(ctx, f, "timeline", parent, func() ([]zfs.Dataset, error) {
		if _, err := f.find(parent); err != nil {
			return nil, err
		}
		var list []zfs.Dataset
		for name, n := range f.nodes {
			if rest, ok := strings.CutPrefix(strings.Replace(name, "@", "/", 1)+"/", parent+"/"); ok && strings.Count(rest, "/") <= 2 {
				all := f.properties(n)
				maps.DeleteFunc(all, func(p string, _ zfs.Property) bool { return !slices.Contains(zfs.TimelineProperties, p) })
				list = append(list, zfs.NewDataset(name, all))
			}
		}
		zfs.SortByCreation(list)
		return list, nil
	})
}
