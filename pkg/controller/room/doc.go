// Package room keeps restores, copies, received streams and temporary snapshots from filling a pool. It does not
// limit what pods write.
//
//   - [Guard.Begin] refuses a [Job] that cannot fit, and otherwise returns a [Lease].
//   - [Guard.Check] does the same for a dry run, and adds up several jobs in a [Plan].
//   - [Guard.AdmitSnapshots] and [Guard.WatchSnapshot] cover temporary snapshots.
//
// All of them leave half of the pool's headroom free (space.go). A lease polls the free space, and stops its job
// at that limit. When jobs in IncomingDir could reach it, a quota on that dataset also stops those that outrun
// the polls.
//
// That quota is the only stored state. In memory, one mutex for each ZFS pool protects its leases and the sizes
// of stopped jobs. A lease pauses the evictions of the trash, which a failed job would have emptied in vain.
package room
