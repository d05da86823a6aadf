// Package sweep removes a node's orphans. An orphan is an attachment of this driver instance that
// has no stage record, such as an iSCSI session or an open-iscsi node record. Orphans appear when
// a stage record is lost or the daemon is killed.
//
// A [Sweeper] makes one pass in [Sweeper.Sweep], and repeats it in [Sweeper.Run]. It only reads the
// stage records. Its own state is the [Stats] of the last pass, which a private mutex guards.
//
// It holds the [LockKeys] of a target while it removes that target. The node service takes the
// same keys to stage a volume, so a sweep cannot detach a disk that is being staged.
package sweep
