package adopt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// adoptKey unlocks the dataset if it or a dataset with the same key has a key record. A raw copy
// of an encrypted volume has such a record, and the new volume reuses it. Without a record,
// adoptKey does nothing.
//
// The raw stream of any clone also changes the key of its origin, but updates only the clone's
// record. The right record can therefore be on any dataset that shares the key.
func (a *adoption) adoptKey(ctx context.Context) error {
	keyed, err := a.keyedDatasets(ctx)
	if err != nil || len(keyed) == 0 {
		return err
	}
	if a.request.DryRun {
		return a.planKey()
	}
	// The root can be a volume, whose key the daemon may be changing.
	release, err := a.ad.keys.Lock(ctx, sharedKeyID(keyed))
	if err != nil {
		return err
	}
	defer release()
	root, err := a.ad.cfg.ZFS.Get(ctx, a.dataset.EncryptionRoot())
	if err != nil {
		return pool.WrapError(err, "read the encryption root of %s", a.dataset.Name)
	}
	k, err := a.findKeyRecord(ctx, root, keyed)
	if err != nil {
		return fmt.Errorf("%s cannot be adopted with the key in property %s: %w", a.dataset.Name, volume.PropKey, err)
	}
	if err := a.repairRootRecord(ctx, root, k); err != nil {
		return err
	}
	a.encryption = class.Encryption{Encrypted: true, KMS: k.Current.KMS}
	if former := cmp.Or(record.ReadFormer(root), a.former); former != nil {
		a.encryption.Relock = former.Params.Relock
	}
	var spec zfs.Spec
	if err := k.AddTo(&spec); err != nil {
		return err
	}
	a.keySettings = spec.Properties
	if a.dataset.Type() == zfs.Volume && root.KeyMissing() {
		a.waitForDevice(ctx)
	}
	return a.readDataset(ctx)
}

// planKey stands in for adoptKey in a dry run.
func (a *adoption) planKey() error {
	if a.dataset.KeyMissing() {
		return fault.New(fault.Precondition, "%s cannot be checked, because a dry run does not load its wrapped key: omit --dry-run", a.dataset.Name)
	}
	a.encryption.Encrypted = true
	return nil
}

// keyedDatasets returns the datasets that have a record of the dataset's key, starting with the
// dataset itself. It returns nil if the dataset inherits a key that has no record.
func (a *adoption) keyedDatasets(ctx context.Context) ([]zfs.Dataset, error) {
	d, root := a.dataset, a.dataset.EncryptionRoot()
	if root == "" {
		return nil, nil
	}
	names := []string{root}
	if !strings.HasPrefix(d.Name, root+"/") {
		zpool, _, _ := strings.Cut(root, "/")
		states, err := a.ad.cfg.ZFS.KeyStates(ctx, zpool)
		if err != nil {
			return nil, pool.WrapError(err, "find the datasets that share the key of %s", d.Name)
		}
		maps.DeleteFunc(states, func(name string, state zfs.KeyState) bool { return state.Root != root || name == d.Name })
		names = append([]string{d.Name}, slices.Sorted(maps.Keys(states))...)
	}
	var keyed []zfs.Dataset
	for _, name := range names {
		other, err := a.ad.cfg.ZFS.Lookup(ctx, name)
		if err != nil && !errors.Is(err, zfs.ErrNotExist) {
			return nil, pool.WrapError(err, "read %s", name)
		}
		if record.HasKey(other) {
			keyed = append(keyed, other)
		}
	}
	return keyed, nil
}

// sharedKeyID returns the ID of the first readable key record, or "".
func sharedKeyID(keyed []zfs.Dataset) string {
	for _, d := range keyed {
		if k, err := record.ReadKey(d); err == nil {
			return k.ID
		}
	}
	return ""
}

// findKeyRecord returns the first record that opens the encryption root, and loads the key.
func (a *adoption) findKeyRecord(ctx context.Context, root zfs.Dataset, keyed []zfs.Dataset) (record.Key, error) {
	try := a.ad.cfg.ZFS.CheckKey
	if root.KeyMissing() {
		try = a.ad.cfg.ZFS.LoadKey
	}
	var first error
	tried := map[string]bool{}
	for _, d := range keyed {
		stored := fmt.Sprint(record.KeyProperties(d))
		k, err := record.ReadKey(d)
		if err == nil && !tried[stored] {
			tried[stored] = true
			if err = a.ad.keys.TryKeys(ctx, root.Name, k, try); err == nil {
				return k, nil
			}
		}
		if err != nil && fault.Kind(err) != fault.Precondition {
			return record.Key{}, err
		}
		first = cmp.Or(first, err)
	}
	return record.Key{}, first
}

// repairRootRecord stores k on another dataset that is the encryption root, unless the root's own
// record works. The root would otherwise lose its key when the new volume is deleted.
func (a *adoption) repairRootRecord(ctx context.Context, root zfs.Dataset, k record.Key) error {
	if root.Name == a.dataset.Name {
		return nil
	}
	own, err := record.ReadKey(root)
	if err == nil {
		err = a.ad.keys.TryKeys(ctx, root.Name, own, a.ad.cfg.ZFS.CheckKey)
	}
	if fault.Kind(err) != fault.Precondition {
		return err
	}
	return a.ad.keys.WriteRecord(ctx, root, k)
}

// waitForDevice waits until ZFS has created the device of a zvol that was just unlocked.
// It returns no error on a timeout, because planZvol reports a missing device.
func (a *adoption) waitForDevice(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, pool.BusyTimeout)
	defer cancel()
	for range zfs.BusyBackoff.Attempts(ctx) {
		if _, err := a.ad.cfg.Devices.Users(ctx, a.dataset.Name); err == nil {
			return
		}
	}
}
