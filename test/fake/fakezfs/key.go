package fakezfs

import (
	"bytes"
	"context"
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// setRawKey makes a new dataset an encryption root, unless key is nil.
func (n *node) setRawKey(key []byte) {
	n.key, n.encrypted = bytes.Clone(key), key != nil
}

// KeyOf returns the raw key of a dataset's encryption root, or nil.
func (f *ZFS) KeyOf(name string) []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	if root := f.encryptionRoot(f.nodes[name]); root != nil {
		return bytes.Clone(root.key)
	}
	return nil
}

// KeyStates implements controller.ZFS.
func (f *ZFS) KeyStates(ctx context.Context, parent string) (map[string]zfs.KeyState, error) {
	return do(ctx, f, "keystates", parent, func() (map[string]zfs.KeyState, error) {
		if _, err := f.findParent(parent); err != nil {
			return nil, err
		}
		states := map[string]zfs.KeyState{}
		for name, n := range f.nodes {
			if root := f.encryptionRoot(n); root != nil && !n.snapshot && strings.HasPrefix(name, parent+"/") {
				states[name] = zfs.KeyState{Root: root.name, Loaded: !root.locked}
			}
		}
		return states, nil
	})
}

// KeyStatesOf implements controller.ZFS.
func (f *ZFS) KeyStatesOf(ctx context.Context, names []string) (map[string]zfs.KeyState, error) {
	states := map[string]zfs.KeyState{}
	if len(names) == 0 {
		return states, nil
	}
	return do(ctx, f, "keystatesof", strings.Join(names, " "), func() (map[string]zfs.KeyState, error) {
		for _, name := range names {
			n, err := f.find(name)
			if err != nil {
				return nil, err
			}
			if root := f.encryptionRoot(n); root != nil {
				states[name] = zfs.KeyState{Root: root.name, Loaded: !root.locked}
			}
		}
		return states, nil
	})
}

// onRoot runs a command that only an encryption root accepts.
func (f *ZFS) onRoot(ctx context.Context, verb, name string, call func(*node) error) error {
	return do0(ctx, f, verb, name, func() error {
		n, err := f.find(name)
		if err != nil {
			return err
		}
		if !n.encrypted {
			return refuse(nil, "Key error: '%s' is not an encryption root.", name)
		}
		return call(n)
	})
}

func (n *node) checkKey(key []byte) error {
	if len(key) != zfs.KeyBytes || !bytes.Equal(key, n.key) {
		return refuse(zfs.ErrWrongKey, "Key load error: Incorrect key provided for '%s'.", n.name)
	}
	return nil
}

// LoadKey implements controller.ZFS.
func (f *ZFS) LoadKey(ctx context.Context, root string, key []byte) error {
	return f.onRoot(ctx, "loadkey", root, func(n *node) error {
		if !n.locked {
			return nil
		}
		err := n.checkKey(key)
		n.locked = err != nil
		return err
	})
}

// CheckKey implements controller.ZFS.
func (f *ZFS) CheckKey(ctx context.Context, root string, key []byte) error {
	return f.onRoot(ctx, "checkkey", root, func(n *node) error { return n.checkKey(key) })
}

// UnloadKey implements controller.ZFS.
func (f *ZFS) UnloadKey(ctx context.Context, root string) error {
	return f.onRoot(ctx, "unloadkey", root, func(n *node) error {
		for _, m := range f.nodes {
			if !n.locked && f.encryptionRoot(m) == n && (m.mountedAt != "" || m.busy()) {
				return refuse(zfs.ErrBusy, "Key unload error: '%s' is busy.", root)
			}
		}
		n.locked = true
		return nil
	})
}

// ChangeKey implements controller.ZFS.
func (f *ZFS) ChangeKey(ctx context.Context, root string, key []byte) error {
	return f.onRoot(ctx, "changekey", root, func(n *node) error {
		switch {
		case n.locked:
			return refuse(zfs.ErrNoKey, "Key change error: Key must be loaded.")
		case len(key) != zfs.KeyBytes:
			return refuse(zfs.ErrWrongKey, "Key change error: Raw key too short or too long (expected 32).")
		}
		n.key = bytes.Clone(key)
		return nil
	})
}

// leavesEncryptionRoot reports whether the kernel refuses with EACCES to move n below another
// parent (dsl_dir_rename_crypt_check).
func (f *ZFS) leavesEncryptionRoot(n, up *node) bool {
	root := f.encryptionRoot(n)
	return root != nil && root != n && parent(n.name) != up.name && f.encryptionRoot(up) != root
}
