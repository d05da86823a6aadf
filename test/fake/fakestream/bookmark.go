package fakestream

import (
	"context"
	"slices"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// Bookmark marks a snapshot under a short name. It is not a command.
func (p *Pool) Bookmark(snapshot, name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.find(snapshot).mark(name)
}

func (n *node) mark(name string) {
	n.of.bookmarks = append(n.of.bookmarks, &node{name: name, txg: n.txg, guid: n.guid})
}

// BookmarkEach marks snapshots under their own names.
func (p *Pool) BookmarkEach(ctx context.Context, snapshots []string) (map[string]error, error) {
	return p.each(ctx, "bookmark", snapshots, func(name string) error {
		switch s := p.find(name); {
		case s == nil:
			return zfs.ErrNotExist
		case p.findBookmark(s.of.name+"#"+s.name) != nil:
			return zfs.ErrExists
		case p.IsFull:
			return zfs.ErrNoSpace
		default:
			s.mark(s.name)
			return nil
		}
	})
}

func (p *Pool) findBookmark(full string) *node {
	for _, d := range p.datasets {
		for _, b := range d.bookmarks {
			if d.name+"#"+b.name == full {
				return b
			}
		}
	}
	return nil
}

// DestroyBookmark destroys a bookmark.
func (p *Pool) DestroyBookmark(ctx context.Context, dataset, name string) error {
	return p.with(ctx, "unmark", dataset, func(n *node) error {
		n.bookmarks = slices.DeleteFunc(n.bookmarks, func(b *node) bool { return b.name == name })
		return nil
	})
}

// History equals Tree.
func (p *Pool) History(ctx context.Context, parent string) ([]zfs.Dataset, error) {
	return p.Tree(ctx, parent)
}
