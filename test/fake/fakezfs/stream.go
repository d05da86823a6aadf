package fakezfs

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// This file has what replication needs. A stream arrives whole or not at all, and is never encrypted.

// Stream is the content of a snapshot on its way to another pool.
type Stream struct {
	// To is the GUID of the snapshot, and From that of its base, or zero.
	To, From uint64
	Type     zfs.Type
	// NewBytes is the part of DataBytes that the base lacks.
	DataBytes, NewBytes, VolumeBytes, BlockBytes int64
	Files                                        map[string][]byte
	Root                                         zfs.Root
}

// GUID returns the GUID of a dataset or snapshot, or zero if it is missing. It is not a command.
func (f *ZFS) GUID(name string) uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	if n := f.nodes[name]; n != nil {
		return n.guid
	}
	return 0
}

// Descendants implements replica.ZFS.
func (f *ZFS) Descendants(ctx context.Context, parent string) ([]zfs.Dataset, error) {
	list, err := f.Tree(ctx, parent)
	return slices.DeleteFunc(list, func(d zfs.Dataset) bool { return strings.ContainsAny(d.Name, "@#") }), err
}

// Tree implements replica.ZFS.
func (f *ZFS) Tree(ctx context.Context, parent string) ([]zfs.Dataset, error) {
	return do(ctx, f, "tree", parent, func() (list []zfs.Dataset, _ error) {
		if _, err := f.findParent(parent); err != nil {
			return nil, err
		}
		for name, n := range f.nodes {
			if strings.HasPrefix(name, parent+"/") {
				list = append(append(list, zfs.NewDataset(name, f.properties(n))), n.listBookmarks()...)
			}
		}
		zfs.SortByCreation(list)
		return list, nil
	})
}

// PoolProperty implements replica.ZFS. It only has the pool's GUID.
func (f *ZFS) PoolProperty(context.Context, string, string) (string, error) {
	return strconv.FormatUint(f.GUID(f.poolName), 10), nil
}

// PoolProperties implements replica.ZFS.
func (*ZFS) PoolProperties(context.Context, string) (map[string]string, error) {
	return map[string]string{}, nil
}

var errNoResume = errors.New("this fake has no interrupted streams")

// ResumePoint implements replica.ZFS.
func (*ZFS) ResumePoint(context.Context, string) (from, to string, _ error) {
	return "", "", errNoResume
}

// AbortReceive implements replica.ZFS.
func (*ZFS) AbortReceive(context.Context, string) error { return errNoResume }

// CheckEncryptedStreams implements replica.ZFS.
func (*ZFS) CheckEncryptedStreams() error { return errors.New("this fake sends no encrypted volume") }

// SendStream simulates `zfs send`.
func (f *ZFS) SendStream(ctx context.Context, spec zfs.SendSpec) (Stream, error) {
	return do(ctx, f, "send", spec.Snapshot, func() (Stream, error) {
		n, err := f.find(spec.Snapshot)
		if err != nil {
			return Stream{}, err
		}
		s := Stream{To: n.guid, Type: n.typ, DataBytes: n.data, NewBytes: n.data, VolumeBytes: n.volBytes, BlockBytes: n.blockBytes, Root: n.root}
		if spec.From != "" {
			base, err := f.findBase(spec.From)
			if err != nil {
				return Stream{}, err
			}
			s.From, s.NewBytes = base.guid, max(0, n.data-base.data)
		}
		s.Files, err = readFiles(n.content)
		return s, err
	})
}

// findBase returns a snapshot or a bookmark.
func (f *ZFS) findBase(name string) (*node, error) {
	if dataset, mark, _ := zfs.CutBookmark(name); f.nodes[dataset] != nil && f.nodes[dataset].bookmarks[mark] != nil {
		return f.nodes[dataset].bookmarks[mark], nil
	}
	return f.find(name)
}

// ReceiveStream simulates `zfs receive -u`.
func (f *ZFS) ReceiveStream(ctx context.Context, spec zfs.ReceiveSpec, s Stream) error {
	return do0(ctx, f, "receive", spec.Snapshot, func() error {
		n, err := f.destination(spec, s)
		if err != nil {
			return err
		}
		if s.NewBytes > f.room(f.nodes[parent(n.name)]) {
			return refuse(zfs.ErrNoSpace, "cannot receive: out of space")
		}
		n.data, n.unique, n.volBytes, n.blockBytes, n.root = s.DataBytes, s.NewBytes, s.VolumeBytes, s.BlockBytes, s.Root
		f.nodes[n.name] = n
		f.txg++
		if err := errors.Join(writeFiles(n.dir(), s.Files), f.takeSnapshot(spec.Snapshot, nil)); err != nil {
			return err
		}
		f.nodes[spec.Snapshot].guid = s.To
		return nil
	})
}

// destination returns the dataset that takes a stream. A new one is not yet in the pool.
func (f *ZFS) destination(spec zfs.ReceiveSpec, s Stream) (*node, error) {
	name := parent(spec.Snapshot)
	if n := f.nodes[name]; n != nil {
		// ZFS accepts later snapshots as long as nothing has changed since the base (recv_begin_check_existing_impl).
		base := slices.IndexFunc(f.snapshots(n), func(old *node) bool { return old.guid == s.From && old.data == n.data })
		if base < 0 || n.unique > 0 {
			return nil, refuse(zfs.ErrMismatch, "cannot receive: destination %s has been modified since most recent snapshot", name)
		}
		return n, nil
	}
	if _, err := f.parentForNew(name); err != nil {
		return nil, err
	}
	n := f.newNode(name, s.Type)
	for _, p := range spec.Properties {
		if p.Name == "origin" {
			n.origin = f.nodes[p.Value]
		} else {
			n.local[p.Name] = p.Value
		}
	}
	if s.From != 0 && (n.origin == nil || n.origin.guid != s.From) {
		return nil, refuse(zfs.ErrNotExist, "cannot receive incremental stream: destination '%s' does not exist", name)
	}
	return n, nil
}

// readFiles returns the files directly in dir, which is empty for a zvol.
func readFiles(dir string) (map[string][]byte, error) {
	if dir == "" {
		return nil, nil
	}
	files := map[string][]byte{}
	entries, err := os.ReadDir(dir)
	for _, e := range slices.DeleteFunc(entries, fs.DirEntry.IsDir) {
		content, failure := os.ReadFile(filepath.Join(dir, e.Name()))
		files[e.Name()], err = content, errors.Join(err, failure)
	}
	return files, err
}

// writeFiles is the inverse of readFiles.
func writeFiles(dir string, files map[string][]byte) error {
	old, err := readFiles(dir)
	for name := range old {
		err = errors.Join(err, os.Remove(filepath.Join(dir, name)))
	}
	for name, content := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), content, 0o644))
	}
	return err
}
