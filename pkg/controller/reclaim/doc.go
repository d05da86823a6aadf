// Package reclaim deletes volumes, and sweeps up what deletions and interrupted calls leave behind.
// It decides what may go. The packages destroy and trash do the work on the datasets of volumes.
//
// [Reclaimer] is the only type besides its [Config]. It remembers only which errors it has logged.
//
// [Reclaimer.Delete] locks the volume. [Reclaimer.Sweep] locks the volume of each hidden snapshot
// that it destroys, and then cleans the pool's trash and its tombstones.
package reclaim
