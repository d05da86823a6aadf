// Package regrow gives a zvol its size and reservation back after a rollback. It is separate from
// package rollback, because a publish must do the same after a crash.
//
// The package has no state and takes no lock. It reads and removes the [record.RollbackMark].
package regrow
