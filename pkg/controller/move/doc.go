// Package move is the storage host's side of moving a pool to another host.
//
//   - [Mover] drains a ZFS pool for `zpool export`, and reports all pools to the directory.
//   - [DrainRequest] and [DrainResult] are the argument and the result of [Mover.Drain].
//   - [Service] tells the resource agent of Pacemaker whether this host serves a ZFS pool.
//   - [Followers] are the nodes that must hold their I/O before the exports are removed.
//
// The package has no state. Each pool's [pool.ImportState] records the drain.
//
// A drain and its undoing hold one lock for the ZFS pool. A drain locks no volume. Instead, it
// refuses new calls and waits for the running ones. Before that, it checks each loaded key under
// its lock.
package move
