// Package controller is the CSI controller service, without protobuf or gRPC types. It stores its
// state in ZFS user properties, and derives the kernel's exports from them. A retry completes an
// interrupted call. A dataset, snapshot or export is foreign if this driver did not create it.
//
// [Service] builds the parts from a [Config] and forwards the CSI calls to them. It has no mutable
// state and takes no lock. Each part is a package, and imports only parts of later lines:
//
//   - adopt turns a dataset into a volume, reassign gives a volume to a later claim, and orphan finds leftovers.
//   - exchange replaces a volume, move drains a pool, and reconcile makes the kernel match the properties.
//   - provision creates and changes volumes, rollback reverts them, and health reports them.
//   - offer describes the pools to routers, and schedule takes and expires scheduled snapshots.
//   - writeback saves the mapped writes of a full local dataset.
//   - reclaim deletes volumes, and snapshot manages snapshots and groups.
//   - trash keeps, restores and evicts deleted volumes.
//   - destroy destroys datasets or keeps them as tombstones, and publish gives nodes access.
//   - localaccess decides whether a node uses a volume locally, and ends that use.
//   - keyring manages the keys of encrypted volumes, and meter measures space and I/O.
//   - room decides whether Tarn may take space from a pool.
//   - pool opens, reads and mounts the pools, and holds the locks of their volumes.
//   - index caches snapshots and clones, listing caches the reconcile's listings, and report
//     holds plain results.
//   - record defines the stored format: properties and dataset names.
//   - class parses parameters, capabilities and sizes.
//   - retention decides which snapshots and backups a policy keeps.
//
// Package importing takes volumes over from other CSI drivers. It builds on the service, so it is not one of the parts.
//
// A volume's ID consists of the pool's name and a component, the last element of the dataset's
// name. An ID can be reused after a deletion, so exports are identified by the volume's UUID.
package controller
