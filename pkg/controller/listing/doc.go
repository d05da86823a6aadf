// Package listing lets an idle reconcile skip the listings of its pool.
//
// A [Cache] keeps the listings of one pool, and the parsed volumes, until they may be stale. It detects
// that from the events of the ZFS module, and from the number of calls that have changed the pool.
// Both are only hints, so the cache is also emptied when events were lost, and every hour.
//
// The listing of snapshots is the slow one, because it includes those of other tools. It stays valid
// when a volume's properties change, and when other tools create or destroy their own snapshots.
//
// The cache also records whether the tombstones have changed, so that a sweep can skip its listings.
//
// Only the reconcile reads through the cache. A private mutex guards it, because a listing that has
// timed out can end during a later reconcile.
package listing
