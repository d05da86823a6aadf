// Package pool opens, locks, reads and mounts the pools of this host.
//
//   - [Set] holds all pools, and is built from their [Config] and the shared [Options].
//   - [Pool] is one parent dataset. Its direct children are the volumes.
//   - [ImportState] describes whether a movable pool is on this host, and whether it is drained.
//   - [ZFS], [Host], [MovableHost] and [Instance] are the controller's access to the host.
//
// A Set owns the running operations, the cache of publications and the set of volumes that have changed
// during a reconcile. A Pool owns its index, its ImportState, its last error and what it last read
// from the parent. Outside ZFS, the package stores only lock files and drain marks, in
// [Options.LockDir].
//
// There are three kinds of locks:
//
//   - [Pool.Acquire] locks the instance and the parent for this process, until [Set.Close].
//   - An operation locks keys, such as volume IDs. [Set.Change] does so for a call, and
//     [Set.Background] for background work. [Set.Read] locks nothing.
//   - Private mutexes protect the state, and are never held while a command runs. The mutex of the
//     ImportState comes before the others.
package pool
