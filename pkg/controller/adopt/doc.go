// Package adopt turns an existing filesystem or zvol into a volume, without changing its data.
//
//   - [Adopter] implements `tarn adopt`, and a [Request] holds its arguments.
//   - [Devices] inspects the content and the users of a zvol.
//
// An adoption is one call to [Adopter.Adopt]. It checks the dataset (check.go), plans its
// properties (plan.go) and sets them (convert.go). A replica keeps its parameters (replica.go) and
// its key (key.go). An encrypted clone cannot be renamed, so it is cloned again (clone_move.go).
//
// The package has no state. It locks neither the pool nor the volume, so it works while the daemon
// runs. It takes the lock of an encrypted dataset's key while it loads that key and repairs its
// record.
package adopt
