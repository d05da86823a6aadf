// Package orphan finds and removes the datasets and exports that belong to no volume. It also lists
// the volumes whose PersistentVolume can be recreated.
//
//   - [Finder] implements `tarn orphans` and `tarn volumes --pv-yaml`.
//   - An [Orphan] is one finding, and states whether it can be removed.
//   - [Skipped] is a dataset that cannot be recovered as a volume.
//   - [NodeState] reads the sessions and records of a storage host that is also a node.
//
// The package has no state. Listing takes no lock, so it works while the daemon runs.
// [Finder.Remove] tries to lock all pools for this process, and removes datasets only if it
// succeeds.
package orphan
