package keyring

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// WriteRecord replaces the key record of d. It writes any parts first and volume.PropKey
// last, so d has either the old or the new record after a crash. The caller must hold the key's
// lock.
func (kr *Keyring) WriteRecord(ctx context.Context, d zfs.Dataset, k record.Key) error {
	list, err := k.Settings()
	if err != nil {
		return err
	}
	parts, head := list[:len(list)-1], list[len(list)-1:]
	if len(parts) > 0 {
		err = kr.cfg.ZFS.SetAll(ctx, d.Name, parts)
	}
	if err == nil {
		err = kr.cfg.ZFS.SetAll(ctx, d.Name, head)
	}
	for _, name := range record.KeyPartNames(d) {
		if err == nil && !slices.ContainsFunc(parts, func(p zfs.Setting) bool { return p.Name == name }) {
			err = kr.cfg.ZFS.Inherit(ctx, d.Name, name)
		}
	}
	return pool.WrapError(err, "store the wrapped key of %s", d.Name)
}

// writeKeyRecords stores a record on each dataset. It skips clones that no longer exist,
// because tombstones are destroyed without the key's lock.
func (kr *Keyring) writeKeyRecords(ctx context.Context, sharers []zfs.Dataset, k record.Key) error {
	for i, d := range sharers {
		if err := kr.WriteRecord(ctx, d, k); err != nil && (i == 0 || !errors.Is(err, zfs.ErrNotExist)) {
			return err
		}
	}
	return nil
}

// States returns the state of each encrypted dataset in a pool, by dataset name.
func (kr *Keyring) States(ctx context.Context, p *pool.Pool) (map[string]zfs.KeyState, error) {
	states, err := kr.cfg.ZFS.KeyStates(ctx, p.Parent)
	return states, pool.WrapParentError(p, err, "read the key states of pool %q", p.Name)
}

// keySharers returns the volumes and tombstones that have the same encryption root as the
// given dataset. The root comes first. The caller must hold the key's lock.
func (kr *Keyring) keySharers(ctx context.Context, p *pool.Pool, dataset string) ([]zfs.Dataset, error) {
	states, err := kr.States(ctx, p)
	if err != nil {
		return nil, err
	}
	root := states[dataset].Root
	if root == "" {
		return nil, fault.New(fault.NotFound, "dataset %s does not exist or is not encrypted", dataset)
	}
	first, err := kr.cfg.ZFS.Get(ctx, root)
	if err != nil {
		return nil, pool.WrapError(err, "read the encryption root of %s", dataset)
	}
	var others []string
	for name, state := range states {
		if _, ok := p.VolumeOf(name); ok && state.Root == root && name != root {
			others = append(others, name)
		}
	}
	slices.Sort(others)
	list := []zfs.Dataset{first}
	for _, name := range others {
		d, err := kr.cfg.ZFS.Get(ctx, name)
		if errors.Is(err, zfs.ErrNotExist) {
			// A tombstone can vanish here, because destroying it does not take the key's lock.
			continue
		}
		if err != nil {
			return nil, pool.WrapError(err, "read %s", name)
		}
		// Skip an unfinished clone. CreateVolume recognizes such a clone by its lack of user
		// properties, so the clone must not get a key record.
		if !d.HasNoUserProperties() {
			list = append(list, d)
		}
	}
	return list, nil
}

// PassKeyToRoot copies the key record of a dataset to its encryption root, if the root has none.
// `zfs promote` makes an administrator's clone the root of a volume, and that clone would
// become unreadable with the destruction of the last record.
func (kr *Keyring) PassKeyToRoot(ctx context.Context, d zfs.Dataset) error {
	if !record.HasKey(d) {
		return nil
	}
	d, err := kr.cfg.ZFS.Lookup(ctx, d.Name) // the index has outdated copies of tombstones
	if err != nil {
		return err
	}
	k, damage := record.ReadKey(d)
	if damage != nil || d.EncryptionRoot() == "" || strings.HasPrefix(d.Name+"/", d.EncryptionRoot()+"/") {
		return nil //nolint:nilerr // a damaged record is of no use to the root, and must not block the deletion
	}
	root, err := kr.cfg.ZFS.Lookup(ctx, d.EncryptionRoot())
	if err == nil && !record.HasKey(root) {
		err = kr.WriteRecord(ctx, root, k)
	}
	if err != nil {
		// The cause must not be ErrNotExist, which would mean that d is gone.
		return fault.New(fault.Unavailable, "cannot keep the key of %s, which shares it with %s: %v", d.EncryptionRoot(), d.Name, err)
	}
	return nil
}
