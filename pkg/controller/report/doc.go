// Package report holds the plain data that the controller returns for metrics, events and commands.
// Their packages therefore need not import the parts that produce the data.
//
//   - [Reconcile] is the result of the last reconcile. It has a [Pool] for each pool, which has a
//     [Volume] for each volume, and the [Trash] with each recent [Eviction].
//   - [Entry], [SnapshotEntry] and [TrashEntry] are rows of `tarn volumes`, `tarn snapshots` and
//     `tarn trash list`. Their JSON fields must stay compatible.
//   - [Health] lists the conditions of a volume. Constants such as [PoolDegraded] are their
//     reasons.
//   - [Usage] has the space and the I/O of each volume, as a [VolumeUsage].
//   - [Binding] is the claim to which the orchestrator has bound a volume.
//
// The package does no I/O, has no state and takes no lock.
package report
