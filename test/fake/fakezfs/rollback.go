package fakezfs

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// Bookmark simulates `zfs bookmark` by another tool. name is the part after the "#".
func (f *ZFS) Bookmark(snapshot, name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.bookmark(snapshot, name)
}

// BookmarkEach implements replica.ZFS.
func (f *ZFS) BookmarkEach(ctx context.Context, snapshots []string) (map[string]error, error) {
	return f.each(ctx, "bookmark", snapshots, func(snapshot string) error {
		if f.room(f.nodes[f.poolName]) == 0 {
			return refuse(zfs.ErrNoSpace, "cannot create bookmark: out of space")
		}
		_, name, _ := zfs.CutSnapshot(snapshot)
		return f.bookmark(snapshot, name)
	})
}

func (n *node) listBookmarks() (list []zfs.Dataset) {
	for mark, b := range n.bookmarks {
		list = append(list, zfs.NewDataset(n.name+"#"+mark, map[string]zfs.Property{
			"createtxg": {Value: bytesText(int64(b.txg))}, "guid": {Value: bytesText(int64(b.guid))}, "creation": {Value: bytesText(b.created.Unix())},
		}))
	}
	return list
}

func (f *ZFS) bookmark(snapshot, name string) error {
	s, err := f.find(snapshot)
	if err != nil {
		return err
	}
	n := f.nodes[parent(snapshot)]
	if n.bookmarks == nil {
		n.bookmarks = map[string]*node{}
	}
	n.bookmarks[name] = &node{txg: s.txg, guid: s.guid, created: s.created, data: s.data}
	return nil
}

// DestroyBookmark implements controller.ZFS.
func (f *ZFS) DestroyBookmark(ctx context.Context, dataset, name string) error {
	return do0(ctx, f, "destroy", dataset+"#"+name, func() error {
		n := f.nodes[dataset]
		if n == nil || n.bookmarks[name] == nil {
			return refuse(nil, "bookmark '%s#%s' does not exist.", dataset, name)
		}
		delete(n.bookmarks, name)
		return nil
	})
}

// History implements controller.ZFS.
func (f *ZFS) History(ctx context.Context, dataset string) ([]zfs.Dataset, error) {
	return do(ctx, f, "history", dataset, func() ([]zfs.Dataset, error) {
		if _, err := f.find(dataset); err != nil {
			return nil, err
		}
		var list []zfs.Dataset
		for name, n := range f.nodes {
			if name != dataset && !strings.HasPrefix(name, dataset+"/") && !strings.HasPrefix(name, dataset+"@") {
				continue
			}
			all := f.properties(n)
			maps.DeleteFunc(all, func(p string, _ zfs.Property) bool { return !slices.Contains(zfs.HistoryProperties, p) })
			list = append(append(list, zfs.NewDataset(name, all)), n.listBookmarks()...)
		}
		zfs.SortByCreation(list)
		return list, nil
	})
}

// WrittenSince implements controller.ZFS.
func (f *ZFS) WrittenSince(ctx context.Context, snapshot string) (int64, error) {
	return do(ctx, f, "written", snapshot, func() (int64, error) {
		s, err := f.find(snapshot)
		if err != nil {
			return 0, err
		}
		n := f.nodes[parent(snapshot)]
		written := n.unique
		for _, later := range f.snapshots(n) {
			if later.txg > s.txg && !later.overwritten {
				written += later.unique
			}
		}
		return written, nil
	})
}

// DestroySnapshots implements controller.ZFS. It destroys all snapshots or none.
func (f *ZFS) DestroySnapshots(ctx context.Context, dataset string, names []string) error {
	if len(names) == 0 {
		return nil
	}
	return do0(ctx, f, "destroy", dataset+"@"+strings.Join(names, ","), func() error {
		var found []*node
		for _, name := range names {
			n := f.nodes[dataset+"@"+name]
			if n == nil {
				continue
			}
			if len(f.clones(n)) > 0 || n.userRefs > 0 || len(n.holds) > 0 {
				return f.destroySnapshot(n) // returns the refusal
			}
			found = append(found, n)
		}
		if len(found) == 0 {
			return refuse(zfs.ErrNotExist, "could not find any snapshots to destroy; check snapshot names.")
		}
		for _, n := range found {
			f.remove(n)
		}
		return nil
	})
}

// Rollback implements controller.ZFS. Like ZFS, it ignores mounts, open devices and missing keys.
func (f *ZFS) Rollback(ctx context.Context, snapshot string) error {
	return do0(ctx, f, "rollback", snapshot, func() error {
		s, err := f.find(snapshot)
		if err != nil {
			return err
		}
		n := f.nodes[parent(snapshot)]
		if slices.ContainsFunc(slices.AppendSeq(f.snapshots(n), maps.Values(n.bookmarks)), func(other *node) bool { return other.txg > s.txg }) {
			return refuse(zfs.ErrNotNewest, "cannot rollback to '%s': more recent snapshots or bookmarks exist", snapshot)
		}
		if quota := n.number("refquota"); quota > 0 && s.data > quota || min(n.unique, n.number("refreservation")) > f.room(n) {
			return refuse(zfs.ErrNoSpace, "cannot rollback '%s': out of space", n.name)
		}
		if n.typ == zfs.Volume && n.number("refreservation") == n.volBytes {
			n.local["refreservation"] = bytesText(s.volBytes)
		}
		f.rollbacks++
		n.data, n.unique, n.volBytes, n.root, s.overwritten = s.data, 0, s.volBytes, s.root, false
		if n.typ == zfs.Volume {
			return nil
		}
		return replaceFiles(n.dir(), s.content)
	})
}

// Rollbacks returns the number of rollbacks that took effect.
func (f *ZFS) Rollbacks() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.rollbacks
}

func replaceFiles(dir, from string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
	}
	return errors.Join(err, os.CopyFS(dir, os.DirFS(from)))
}

// BlankBytes implements controller.Host.
func (f *ZFS) BlankBytes(ctx context.Context, zvol zfs.Dataset) (int64, error) {
	return do(ctx, f, "looksempty", zvol.Name, func() (int64, error) { return emptyVolume, nil })
}

// Users implements controller.Host. It reports the holds on a zvol.
func (f *ZFS) Users(_ context.Context, name string) ([]string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := f.nodes[name]
	if n == nil || f.keyMissing(n) {
		return nil, &os.PathError{Op: "lstat", Path: name, Err: os.ErrNotExist}
	}
	return slices.Repeat([]string{"a process"}, len(n.holds)), nil
}
