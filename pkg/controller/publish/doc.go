// Package publish gives nodes access to volumes, and revokes that access.
//
//   - [Publisher] stores publications and derives each volume's export from them. A [Request] holds
//     the arguments of [Publisher.Publish].
//   - [Table] holds the kernel's exports of one protocol.
//   - [DesiredExport] is the export that a volume should have, for commands that only read.
//   - [SecretStore] keeps the CHAP credentials that the orchestrator has sent.
//
// The package writes the publications and the content and sync properties of volumes, and the master key's
// fingerprint on each parent. It keeps the cache of publications current. In memory, one mutex protects
// the CHAP master key and the result of its comparison with each pool's fingerprint.
//
// [Publisher.Publish] and [Publisher.Unpublish] lock the volume, and take the lock of its key to
// load or unload that key. The caller of the other methods that change an export must lock the
// volume.
package publish
