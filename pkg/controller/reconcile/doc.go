// Package reconcile makes the kernel's exports, mounts and keys match the stored publications. It
// restores them after a crash, a reboot or an import.
//
// [Reconciler] is the only type besides its [Config]. [Reconciler.Run] is the background loop, and
// [Reconciler.Reconcile] is one pass. A pass opens each pool, unlocks and exports its volumes,
// reloads its index and sweeps it. Once all pools are exported, the pass removes stray exports, and
// the driver is ready. Passes must not overlap.
//
// A Reconciler owns the result of the last pass and the driver's readiness, under one mutex. It
// also remembers the KMS outages that keep volumes locked, and the errors and foreign exports that
// it has logged. It has a [listing.Cache] for each pool. Each pass has a mutex of its own.
//
// Listing a pool locks no volume. A pass locks each volume only while it unlocks or exports that
// volume, and first reads the volume again if a call has changed it. To load or unload a key, it
// takes the key's lock.
package reconcile
