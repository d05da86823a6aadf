// Package index caches the snapshots, tombstones and clone relations of a pool, so that no call has
// to list the pool.
//
//   - [Index] is the cache of one pool. It also tracks the unfinished and the running copies.
//   - A [Listing] holds the datasets from which the index is built.
//   - A [Location] names the dataset and the group of a snapshot.
//
// A reconcile calls [Index.Begin], lists the pool, and calls [Index.Load]. Calls update the index
// at any time, and their updates take precedence over a listing in progress. The first
// listing of snapshots can be slow, so [Index.Preload] loads everything else before it. Calls that
// depend on the snapshots wait in [Index.Await].
//
// The package does no I/O, and all its state is in memory. One mutex protects each Index. No method
// takes another lock or calls a cancel function while it holds that mutex.
package index
