// Package health gets and lists volumes, and reports their conditions. It changes nothing.
//
//   - [Observer] has a method for each CSI call, and [Observer.Inventory] for `tarn volumes`.
//   - An [Observation] is the state of a pool, its keys and its mounts at one moment.
//
// The package has no state and takes no lock, so a publish can run during a listing.
// [Observer.ConfirmedConditions] therefore reports only problems that show in two readings of the
// kernel's exports.
package health
