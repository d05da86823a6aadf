// Package snapshot creates, finds, lists and deletes snapshots and group snapshots. It also finds
// the snapshots of deleted volumes.
//
//   - [Store] has a method for each CSI call. [Store.Find] reads the source of a new volume.
//   - A [Filter] restricts [Store.List].
//
// A Store has no state of its own. It writes the properties of snapshots, and keeps each pool's
// index current.
//
// A call that changes a snapshot locks its volume and its name. A call for a group locks all its
// volumes and the group's name. The lock of a name covers all pools, which keeps the name unique.
// Reading takes no lock.
package snapshot
