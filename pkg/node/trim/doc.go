// Package trim returns the space of deleted files to the storage host. A zvol keeps a block until
// the node discards it, and filesystems discard nothing by default.
//
// A [Trimmer] trims each writable filesystem on a staged disk once per interval. It works on one
// filesystem at a time, in steps, and pauses after each step. It never touches a raw block volume.
// Its state is the time at which each volume is due, which only [Trimmer.Run] uses, and the [Stats],
// which a private mutex guards.
//
// Each step locks the staging path, so that it cannot make an unmount fail. It does not lock the
// volume, so pods start and stop meanwhile.
package trim
