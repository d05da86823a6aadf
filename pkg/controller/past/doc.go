// Package past finds the earlier state of a volume that a command names. That is a snapshot of the live volume, of the
// data that it has replaced, or of a deleted volume.
//
//   - [Finder.Find] returns a [State], and [Finder.BeginJob] lets a deletion interrupt a read of it.
//
// The package keeps no state. BeginJob briefly locks the volume, or the pool's trash for a deleted one.
package past
