// Package destroy destroys the datasets of volumes, and keeps those that have dependents as
// tombstones. A tombstone is a deleted volume under a hidden name. It is destroyed after its last
// snapshot or clone. The package does not decide whether a volume may be deleted, and removes no
// export.
//
// [Destroyer] is the only type besides its [Config]. It keeps the tombstones in each pool's index
// current, and otherwise remembers only which errors it has logged.
//
// The caller must lock a live volume. [Destroyer.RemoveDataset] also takes the lock of an encrypted
// volume's key. [Destroyer.CleanTombstones] locks each tombstone that it cleans. A tombstone can
// also be destroyed without any lock, because ZFS refuses while anything depends on it.
package destroy
