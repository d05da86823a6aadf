package fakezfs

import (
	"context"
	"maps"
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// Promote implements controller.ZFS.
func (f *ZFS) Promote(ctx context.Context, clone string) error {
	return do0(ctx, f, "promote", clone, func() error {
		n, err := f.find(clone)
		if err != nil {
			return err
		}
		if n.origin == nil {
			return refuse(nil, "cannot promote '%s': not a cloned filesystem", clone)
		}
		former, moved := f.nodes[parent(n.origin.name)], map[*node]string{}
		for _, s := range f.snapshots(former) {
			if s.txg > n.origin.txg {
				continue
			}
			moved[s] = clone + strings.TrimPrefix(s.name, former.name)
			if f.nodes[moved[s]] != nil {
				return refuse(zfs.ErrExists, "cannot promote '%s': conflicting snapshot", clone)
			}
		}
		for s, name := range moved {
			delete(f.nodes, s.name)
			s.name, f.nodes[name] = name, s
		}
		n.origin, former.origin = former.origin, n.origin
		if former.encrypted {
			// The loaded key stays with the former root.
			n.encrypted, n.locked, n.key = true, true, former.key
			former.encrypted, former.locked, former.key = false, false, nil
		}
		return nil
	})
}

// FinishAccounting implements controller.Host.
func (f *ZFS) FinishAccounting(ctx context.Context, dataset string) error {
	return do0(ctx, f, "accounting", dataset, func() error {
		n, err := f.find(dataset)
		if err == nil && f.keyMissing(n) {
			err = refuse(zfs.ErrNoKey, "cannot mount '%s': encryption key not loaded", dataset)
		}
		return err
	})
}

// Replicate simulates `zfs send --raw --props` of a filesystem with all its snapshots, followed by
// `zfs receive -u`. If origin is empty, the replica has its own key and blocks. Otherwise it is
// a clone of that snapshot.
func (f *ZFS) Replicate(from, to, origin string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	source, err := f.find(from)
	if err != nil {
		return err
	}
	if _, err := f.parentForNew(to); err != nil {
		return err
	}
	n := f.newNode(to, source.typ)
	n.data, n.unique, n.root = source.data, source.unique, source.root
	if origin != "" {
		if n.origin, err = f.find(origin); err != nil {
			return err
		}
	} else if root := f.encryptionRoot(source); root != nil {
		n.setRawKey(root.key)
		n.locked = true
	}
	f.nodes[to] = n
	copies := map[*node]*node{n: source}
	for _, s := range f.snapshots(source) {
		name := to + strings.TrimPrefix(s.name, from)
		f.guids++
		f.nodes[name] = &node{name: name, typ: s.typ, snapshot: true, data: s.data, unique: s.unique, txg: s.txg, guid: f.guids, root: s.root}
		copies[f.nodes[name]] = s
	}
	for replica, original := range copies {
		replica.local, replica.received = map[string]string{}, maps.Clone(original.received)
		maps.Copy(replica.received, original.local)
		if err := f.copyFiles(replica, original); err != nil {
			return err
		}
		if replica.snapshot {
			replica.guid = original.guid
		}
	}
	return nil
}
