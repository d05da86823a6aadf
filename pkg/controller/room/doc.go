// Package room decides whether Tarn may take space from a pool. It does not limit what pods write. The levels of
// free space are in levels.go, and each way to take space has one entry:
//
//   - [Guard.WithRoom] and [Guard.Admit] cover a call of the orchestrator, and [Guard.Spare] one that a router places.
//   - [Guard.Begin] refuses a [Job] that cannot fit, and otherwise returns a [Lease]. [Guard.Check] does the same for
//     a dry run, and adds up several jobs in a [Plan].
//   - [Guard.AdmitSnapshots] returns the [Permit] for Tarn's own snapshots. [Guard.WatchSnapshot] limits a temporary one.
//   - [Guard.CheckKeep] and [Guard.WithRoomToKeep] cover a volume that is about to enter the trash.
//   - [Guard.CheckReservation] covers an adopted replica of a thick volume.
//
// A rule in test/layout rejects code that takes space in any other way. The [Trash] gives space back first, and
// [Guard.Pressure] reports what is still missing.
//
// A lease polls the free space, and stops its job at half of the headroom. When jobs in IncomingDir could reach that,
// a quota on that dataset also stops those that outrun the polls.
//
// That quota is the only stored state. In memory, one mutex for each ZFS pool protects its leases and the sizes
// of stopped jobs. A lease pauses the evictions of the trash, which a failed job would have emptied in vain.
package room
