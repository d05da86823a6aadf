package fakestream

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// checkFree returns an error unless a dataset or snapshot can get a name.
func (p *Pool) checkFree(name string) error {
	switch {
	case p.find(name) != nil:
		return fmt.Errorf("%s: %w", name, zfs.ErrExists)
	case p.find(name[:strings.LastIndexAny(name, "/@")]) == nil:
		return fmt.Errorf("%s: %w", name, zfs.ErrNotExist)
	}
	return nil
}

func (p *Pool) create(s zfs.Spec, origin *node) error {
	if err := p.checkFree(s.Name); err != nil {
		return err
	}
	d := newNode(s.Name, s.Properties)
	if d.isDisk, d.key = s.VolumeBytes > 0, s.Key; origin != nil {
		d.origin, d.isDisk, d.key, d.data, d.version = origin, origin.of.isDisk, nil, origin.data, origin.version
	}
	d.isKeyLoaded = d.key != nil
	p.datasets = append(p.datasets, d)
	return nil
}

// Create creates a dataset.
func (p *Pool) Create(ctx context.Context, s zfs.Spec) error {
	return p.run(ctx, "create "+s.Name, func() error { return p.create(s, nil) })
}

// Clone creates a clone.
func (p *Pool) Clone(ctx context.Context, snapshot string, s zfs.Spec) error {
	return p.with(ctx, "clone", snapshot, func(n *node) error { return p.create(s, n) })
}

func (p *Pool) snapshot(name string) error {
	of, short, _ := zfs.CutSnapshot(name)
	if err := p.checkFree(name); err != nil {
		return err
	}
	if d := p.find(of); d.token != "" && len(d.snapshots) == 0 {
		return zfs.ErrBusy
	}
	if of == p.NoRoom {
		return zfs.ErrNoSpace
	}
	d, s := p.find(of), newNode(short, nil)
	s.of, s.data, s.version, d.snapshots = d, d.data, d.version, append(d.snapshots, s)
	if d.fault == Unreadable {
		s.fault = Unreadable
	}
	return nil
}

func (p *Pool) each(ctx context.Context, verb string, names []string, do func(string) error) (map[string]error, error) {
	failures := map[string]error{}
	if len(names) == 0 {
		return failures, nil
	}
	return failures, p.run(ctx, "program "+verb, func() error {
		for _, name := range names {
			if err := do(name); err != nil {
				failures[name] = err
			}
		}
		return nil
	})
}

// SnapshotEach creates snapshots.
func (p *Pool) SnapshotEach(ctx context.Context, names []string) (map[string]error, error) {
	return p.each(ctx, "snapshot", names, p.snapshot)
}

// DestroyEach destroys snapshots.
func (p *Pool) DestroyEach(ctx context.Context, names []string) (map[string]error, error) {
	return p.each(ctx, "destroy", names, func(name string) error { return p.destroy(p.find(name)) })
}

func (p *Pool) destroy(n *node) error {
	isSame := func(other *node) bool { return other == n }
	switch {
	case n == nil:
		return zfs.ErrNotExist
	case n.fault == Busy:
		return zfs.ErrBusy
	case len(n.snapshots) > 0 || len(p.clones(n)) > 0 || n.of != nil && n.of.token != "" && n.of.previous() == n:
		return fmt.Errorf("%s: %w", n.fullName(), zfs.ErrDependents)
	case n.of != nil:
		n.of.snapshots = slices.DeleteFunc(n.of.snapshots, isSame)
		return nil
	}
	if p.datasets = slices.DeleteFunc(p.datasets, isSame); n.origin != nil && n.origin.isDeferred && len(p.clones(n.origin)) == 0 {
		return p.destroy(n.origin)
	}
	return nil
}

// Destroy destroys a dataset or snapshot without dependents.
func (p *Pool) Destroy(ctx context.Context, name string) error {
	return p.with(ctx, "destroy", name, p.destroy)
}

// DestroyDeferred destroys a snapshot with its last clone.
func (p *Pool) DestroyDeferred(ctx context.Context, snapshot string) error {
	return p.with(ctx, "destroy", snapshot, func(n *node) error {
		if n.isDeferred = true; len(p.clones(n)) > 0 {
			return nil
		}
		return p.destroy(n)
	})
}

// SetAll sets properties.
func (p *Pool) SetAll(ctx context.Context, name string, list []zfs.Setting) error {
	return p.with(ctx, "set", name, func(n *node) error {
		for _, s := range list {
			n.properties[s.Name] = s.Value
		}
		return nil
	})
}

// Inherit clears a property.
func (p *Pool) Inherit(ctx context.Context, name, property string) error {
	return p.with(ctx, "inherit", name, func(n *node) error {
		delete(n.properties, property)
		return nil
	})
}

// Rename renames a snapshot, or a dataset without children.
func (p *Pool) Rename(ctx context.Context, from, to string) error {
	return p.with(ctx, "rename", from, func(n *node) error {
		err := p.checkFree(to)
		if err == nil {
			n.name = to[strings.IndexByte(to, '@')+1:]
		}
		return err
	})
}

// Promote gives a clone the older snapshots of its origin.
func (p *Pool) Promote(ctx context.Context, clone string) error {
	return p.with(ctx, "promote", clone, func(n *node) error {
		old := n.origin.of
		count := slices.Index(old.snapshots, n.origin) + 1
		for _, s := range old.snapshots[:count] {
			s.of = n
		}
		n.snapshots, old.snapshots = slices.Concat(old.snapshots[:count], n.snapshots), old.snapshots[count:]
		n.origin, old.origin, n.key, old.key = old.origin, n.origin, old.key, nil
		return nil
	})
}

// Rollback returns a dataset to its newest snapshot.
func (p *Pool) Rollback(ctx context.Context, snapshot string) error {
	return p.with(ctx, "rollback", snapshot, func(n *node) error {
		if n.of.previous() != n || slices.ContainsFunc(n.of.bookmarks, func(b *node) bool { return b.txg > n.txg }) {
			return zfs.ErrNotNewest
		}
		n.of.data, n.of.version = n.data, n.version
		return nil
	})
}

// ChangeKey replaces the key of an encryption root.
func (p *Pool) ChangeKey(ctx context.Context, root string, key []byte) error {
	return p.with(ctx, "change-key", root, func(n *node) error {
		n.key = key
		return nil
	})
}

// UnloadKey changes only the result of KeyStates.
func (p *Pool) UnloadKey(ctx context.Context, root string) error {
	return p.with(ctx, "unload-key", root, func(n *node) error {
		n.isKeyLoaded = false
		return nil
	})
}
