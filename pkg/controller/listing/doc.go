// Package listing spares an idle reconcile the listings of its pool.
//
// A [Cache] keeps the listings of one pool until something may have outdated them. It learns that
// from the events of the ZFS module, and from the number of calls that have changed the pool. Both
// are only hints, so the cache is also emptied when events were lost, and every hour.
//
// The listing of snapshots is the costly one, because it includes those of other tools. It outlasts
// changes to the volumes' properties, and anything that other tools do with their own snapshots.
//
// Only the reconcile reads through the cache. A private mutex guards it, because a listing that has
// timed out can end during a later reconcile.
package listing
