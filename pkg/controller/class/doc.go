// Package class parses and validates StorageClass parameters, capabilities and sizes.
//
//   - [Rules] holds the configured pools and protocols, and parses a request.
//   - [Params] are the parameters of one volume, with their defaults. They include its
//     [Encryption].
//   - A [Policy] holds the parameters for schedules and backups, which a [PolicyChange] sets.
//   - A [Variant] is a request, resolved for one protocol. A request that names no protocol can
//     have several.
//
// A request passes through [Normalize] and then [Rules.Variants]. [Params.Canonical] returns the
// stored form of the result, and [FromCanonical] reads that form.
//
// The package does no I/O, has no state and takes no lock.
package class
