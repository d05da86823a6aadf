package fakestream

import (
	"context"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/zfs"
)

// Bookmark marks a snapshot under a short name. It is not a command.
func (p *Pool) Bookmark(snapshot, name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.find(snapshot)
	s.of.bookmarks = append(s.of.bookmarks, &node{name: name, txg: s.txg})
}

// DestroyBookmark destroys a bookmark.
func (p *Pool) DestroyBookmark(ctx context.Context, dataset, name string) error {
	return p.with(ctx, "unmark", dataset, func(n *node) error {
		n.bookmarks = slices.DeleteFunc(n.bookmarks, func(b *node) bool { return b.name == name })
		return nil
	})
}

// History is like Tree, but appends the bookmarks.
func (p *Pool) History(ctx context.Context, parent string) (list []zfs.Dataset, err error) {
	if list, err = p.Tree(ctx, parent); err != nil {
		return nil, err
	}
	err = p.with(ctx, "list", parent, func(*node) error {
		for _, d := range p.datasets {
			for _, b := range d.bookmarks {
				if strings.HasPrefix(d.name, parent+"/") {
					list = append(list, zfs.Dataset{Name: d.name + "#" + b.name})
				}
			}
		}
		return nil
	})
	return list, err
}
