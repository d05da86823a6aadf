// Package record defines the stored format: the ZFS user properties and the names of datasets. No
// other part of the controller encodes or decodes a property.
//
//   - [Volume] is a volume or tombstone, parsed by [Read]. It includes its [Request], its [Source],
//     each node's [Publication] and any [TrashMark].
//   - [Snapshot] is a snapshot, parsed by [ReadSnapshot]. Each member of a [Group] stores the
//     group.
//   - [Key] is the key record of an encrypted volume, with its [WrappedKey].
//   - [Content] records whether a zvol was written, and [Claims] the sizes that users requested.
//   - [DriverMark] names the driver that owns a parent dataset.
//   - [Layout] derives the names of a pool's datasets. A [HiddenSnapshot] has a reserved name.
//   - [Former] and [Recoverable] describe a volume for its adoption and for its recovery.
//   - [Descendants] groups a listing by dataset.
//
// Invalid properties do not hide a volume or snapshot. They set its field Err instead.
//
// The package does no I/O, has no state and takes no lock. Its values are copies of what ZFS held
// when they were read. docs/development/data-format.md describes the format and its compatibility.
package record
