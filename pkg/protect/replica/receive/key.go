package receive

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// hasSameKey reports whether a dataset has the key record of its volume. A rekey changes no data, so only
// the record shows that a stream is needed.
func hasSameKey(v manifest.Volume, e *manifest.Entry) bool {
	return v.Encryption != manifest.OwnKey || v.Properties[volume.PropKey] == record.KeyProperties(e.Dataset)[volume.PropKey]
}

// findSplitKeys finds the volumes that share a key on this host, but not on the sender. That happens after a clone
// was sent in full. Their streams would keep replacing each other's key.
func (r *Round) findSplitKeys(_ context.Context, l listing) (bool, error) {
	senderRoots := map[string]string{}
	for _, e := range l.Volumes() {
		if v, root := r.wanted[e.UUID()], e.EncryptionRoot(); v.Encryption == manifest.OwnKey {
			senderRoots[root] = cmp.Or(senderRoots[root], v.KeyRoot)
			r.hasSplitKey[v.UUID] = senderRoots[root] != v.KeyRoot
		}
	}
	return false, nil
}

// withKey calls receive for a stream that has the given key, which can be nil.
//
// A raw stream replaces the key of its encryption root, even if it is the stream of a clone. Until the stream
// has arrived, the records of that root's datasets therefore hold both keys.
func (r *Round) withKey(ctx context.Context, s stream, key *record.Key, receive func() error) error {
	if key == nil {
		return receive()
	}
	sharers, err := r.addPendingKey(ctx, s.keyedDataset, *key)
	if err == nil {
		err = receive()
	}
	if err != nil {
		return err
	}
	return r.writeRecords(ctx, append([]string{s.dataset()}, sharers...), *key)
}

// addPendingKey returns the datasets whose key the stream will change. Their encryption root comes last.
func (r *Round) addPendingKey(ctx context.Context, keyed string, key record.Key) (sharers []string, err error) {
	if keyed == "" {
		return nil, nil
	}
	root, err := r.ZFS.Get(ctx, keyed)
	if name := root.EncryptionRoot(); err == nil && name != keyed && name != "" {
		root, err = r.ZFS.Get(ctx, name)
	}
	if err != nil || !record.HasKey(root) {
		return nil, err
	}
	both, err := record.ReadKey(root)
	if err != nil || reflect.DeepEqual(both, key) {
		return nil, err
	}
	if !strings.HasPrefix(root.Name, r.Parent+"/") {
		return nil, fmt.Errorf("its new key would also change %s, which is outside the pool", root.Name)
	}
	if both.Pending != nil && !reflect.DeepEqual(*both.Pending, key.Current) {
		// An earlier stream was interrupted. Keep the key that works.
		if err := r.Keys.TryKeys(ctx, root.Name, record.Key{Current: both.Current}, r.ZFS.CheckKey); fault.Kind(err) == fault.Precondition {
			both.Current = *both.Pending
		} else if err != nil {
			return nil, err
		}
	}
	both.Pending = &key.Current
	states, err := r.ZFS.KeyStates(ctx, r.Parent)
	if err != nil {
		return nil, err
	}
	if states[root.Name].Loaded {
		if err := r.checkKeyCanBeUnloaded(ctx, root.Name, both); err != nil {
			return nil, fmt.Errorf("its key has changed, but the loaded key of %s may be the last copy: %w", root.Name, err)
		}
	}
	for name, state := range states {
		if state.Root == root.Name && name != root.Name {
			sharers = append(sharers, name)
		}
	}
	sharers = append(sharers, root.Name)
	if err := r.writeRecords(ctx, sharers, both); err != nil {
		return nil, err
	}
	return sharers, r.ZFS.UnloadKey(ctx, root.Name) // a former active host still has the old key in its kernel
}

// checkKeyCanBeUnloaded returns an error unless this host's KMS unwraps the present key of an encryption root, or
// the pending one that the stream brings. ZFS can check only the present key.
func (r *Round) checkKeyCanBeUnloaded(ctx context.Context, root string, both record.Key) error {
	if r.Keys.TryKeys(ctx, root, record.Key{Current: both.Current}, r.ZFS.CheckKey) == nil {
		return nil
	}
	return r.Keys.TryKeys(ctx, root, record.Key{Current: *both.Pending}, func(context.Context, string, []byte) error { return nil })
}

func (r *Round) writeRecords(ctx context.Context, datasets []string, key record.Key) error {
	for _, name := range datasets {
		d, err := r.ZFS.Get(ctx, name)
		if stored, damage := record.ReadKey(d); err == nil && (damage != nil || !reflect.DeepEqual(stored, key)) {
			err = r.Keys.WriteRecord(ctx, d, key)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkKey returns an error unless this host can unlock a volume.
func (c Copy) checkKey(ctx context.Context, e *manifest.Entry) error {
	if e.Encryption() != manifest.OwnKey || !record.HasKey(e.Dataset) {
		if e.KeyMissing() {
			return record.KeyMissingError(e.EncryptionRoot())
		}
		return nil
	}
	key, err := record.ReadKey(e.Dataset)
	if err != nil {
		return err
	}
	return c.Keys.TryKeys(ctx, e.EncryptionRoot(), key, c.ZFS.CheckKey)
}
