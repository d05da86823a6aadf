// Package reclaim deletes volumes, and sweeps up the leftovers of deletions and interrupted calls.
// It checks that a volume may be deleted, and passes its dataset to the package destroy or trash.
//
// [Reclaimer] remembers only which errors it has logged.
//
// [Reclaimer.Delete] and [Reclaimer.Remove] lock the volume. [Reclaimer.Sweep] locks the volume of each hidden snapshot
// that it destroys, and then cleans the pool's trash and its tombstones.
package reclaim
