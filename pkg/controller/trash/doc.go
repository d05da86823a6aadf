// Package trash keeps deleted volumes until they expire or their pool needs the space. A volume in
// the trash is a tombstone with a [record.TrashMark].
//
//   - [Bin] is the trash of all pools. [Bin.Put] adds a volume, and [Bin.Restore] brings it back.
//   - [Contents] lists the trash, and [Restored] is the result of a restore.
//
// The trash evicts in two cases. [Bin.Evict] makes room for a call of package room, and
// [Bin.CheckHeadroom] keeps room for running workloads. Both follow the plan of evict_plan.go.
//
// A volume that a claim may need is guarded. Only a pool below its floor evicts it, and package room refuses the
// calls that would get it there. [Bin.Hold] postpones its expiry, and its end leaves a [record.Note].
//
// The trash also keeps the state of a volume before a rebind, which the next pod may destroy. [Bin.Save] takes this
// [record.Savepoint]. It expires like a deleted volume, and only a pool below its floor ends it early.
//
// The package writes the trash marks, the notes and the lists of savepoints. For each pool, it remembers the space that each volume can
// free and the recent evictions, under a mutex. It also tracks the expiry of each
// volume by the daemon's uptime.
//
// Each pool's trash has one lock, which covers expiry, eviction, [Bin.Discard] and [Bin.Restore].
// These two methods also lock the volume, and the pool for this process. Restore then takes the
// lock of an encrypted volume's key. The caller of Put must lock the volume.
package trash
