// Package provision creates, clones, copies, expands and modifies volumes, and reports the capacity
// of pools.
//
//   - [Provisioner] has a method for each CSI call.
//   - [CreateRequest] and [ExpandRequest] hold the arguments of the two largest calls.
//   - [ProtectRequest] and [CloneRequest] hold those of `tarn protect` and `tarn clone`.
//
// A creation is one call to [Provisioner.Create]. It makes an empty volume (create.go), an
// encrypted volume (encrypted.go), a linked clone (clone.go) or a full copy (copy.go). It can also
// find the result of an earlier call (existing.go), and cleans up after a final error
// (rollback.go).
//
// The package writes the properties of new volumes, and later their sizes and owners. In memory,
// one mutex protects the errors of copies that failed after their call had ended. The pool's index
// tracks the running copies, which [Provisioner.Stop] interrupts.
//
// Each change locks its volume. A linked clone also takes shared locks on the source volume and on
// its key. A full copy shares the lock of a source volume only while it takes the snapshot.
package provision
