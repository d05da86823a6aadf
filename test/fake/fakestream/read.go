package fakestream

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

func (p *Pool) describe(n *node) zfs.Dataset {
	properties := map[string]zfs.Property{}
	add := func(name string, value any, applies bool) {
		if applies {
			properties[name] = zfs.Property{Value: fmt.Sprint(value), Source: "-"}
		}
	}
	add("guid", n.guid, true)
	add("createtxg", n.txg, true)
	add("available", 1<<30, true)
	add("referenced", len(n.data), true)
	add("used", len(n.data), true)
	add("mountpoint", "/"+n.name, true)
	add("written", 1+len(n.data), n.isWritten())
	add("volsize", 1<<20, cmp.Or(n.of, n).isDisk)
	add("origin", cmp.Or(n.origin, n).fullName(), n.origin != nil)
	add("clones", strings.Join(p.clones(n), ","), n.of != nil)
	add("userrefs", 1, n.of != nil && n.fault == Busy)
	add("dedup", "off", true)
	add("defer_destroy", "on", n.isDeferred)
	add("encryptionroot", n.root().name, n.root().key != nil)
	for _, above := range p.datasets {
		add("encryptionroot", above.name, above.key != nil && n.root().key == nil && strings.HasPrefix(n.fullName(), above.name+"/"))
	}
	add("receive_resume_token", n.token, n.token != "")
	for name, value := range n.properties {
		properties[name] = zfs.Property{Value: value, Source: "local"}
	}
	return zfs.NewDataset(n.fullName(), properties)
}

// Get reads a dataset or snapshot.
func (p *Pool) Get(ctx context.Context, name string) (d zfs.Dataset, err error) {
	err = p.with(ctx, "get", name, func(n *node) error {
		d = p.describe(n)
		return nil
	})
	return d, err
}

// Tree lists the datasets, snapshots and bookmarks below a parent.
func (p *Pool) Tree(ctx context.Context, parent string) (list []zfs.Dataset, err error) {
	err = p.with(ctx, "list", parent, func(*node) error {
		for _, n := range p.all() {
			if strings.HasPrefix(n.fullName(), parent+"/") {
				list = append(list, p.describe(n))
				for _, b := range n.bookmarks {
					list = append(list, zfs.NewDataset(n.name+"#"+b.name, map[string]zfs.Property{"guid": {Value: fmt.Sprint(b.guid)}, "createtxg": {Value: fmt.Sprint(b.txg)}}))
				}
			}
		}
		return nil
	})
	zfs.SortByCreation(list)
	return list, err
}

// Descendants lists the datasets below a parent.
func (p *Pool) Descendants(ctx context.Context, parent string) ([]zfs.Dataset, error) {
	list, err := p.Tree(ctx, parent)
	return slices.DeleteFunc(list, func(d zfs.Dataset) bool { return strings.ContainsAny(d.Name, "@#") }), err
}

// KeyStates returns the encryption roots.
func (p *Pool) KeyStates(ctx context.Context, parent string) (map[string]zfs.KeyState, error) {
	list, err := p.Descendants(ctx, parent)
	states := map[string]zfs.KeyState{}
	for _, d := range list {
		if root := d.EncryptionRoot(); root != "" {
			states[d.Name] = zfs.KeyState{Root: root, Loaded: p.isKeyLoaded(root)}
		}
	}
	return states, err
}

func (p *Pool) isKeyLoaded(root string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := p.find(root)
	return n != nil && n.isKeyLoaded
}

// CheckKey compares a key with that of an encryption root.
func (p *Pool) CheckKey(ctx context.Context, root string, key []byte) error {
	return p.with(ctx, "load-key", root, func(n *node) error {
		if !bytes.Equal(n.key, key) {
			return zfs.ErrWrongKey
		}
		return nil
	})
}

// PoolProperty returns the pool's GUID.
func (p *Pool) PoolProperty(context.Context, string, string) (string, error) {
	return fmt.Sprint(p.guid), nil
}

// PoolProperties returns Properties.
func (p *Pool) PoolProperties(context.Context, string) (map[string]string, error) {
	return p.Properties, nil
}

// Mounts returns Mounted.
func (p *Pool) Mounts(context.Context) (map[string]string, error) { return p.Mounted, nil }

// CheckEncryptedStreams returns Unsafe.
func (p *Pool) CheckEncryptedStreams() error { return p.Unsafe }
