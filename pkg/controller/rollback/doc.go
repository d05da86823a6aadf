// Package rollback returns a volume to one of its snapshots, in place.
//
//   - [Reverter] computes a [Plan], which lists what a rollback would destroy and what prevents it.
//   - A [Request] holds the plan that the user has confirmed. The Reverter computes the plan again,
//     and refuses to destroy anything that the confirmed plan lacks.
//
// The package has no state besides the errors that it has logged. In ZFS, it stores only the
// [record.RollbackMark], from which a publish or a reconcile restores the size after a crash.
//
// Planning and applying each lock the volume, but no lock is held between them. Applying also keeps
// the volume's key loaded, and pauses the pool's schedules.
package rollback
