// Package keyring loads, unloads, checks and rotates the keys of encrypted volumes.
//
//   - [Keyring] does the work. Calls unlock a volume with [Keyring.Use], and `tarn keys` verifies,
//     rewraps and rekeys with [Keyring.Manage].
//   - A [Request] selects an [Action] and its keys. Each dataset gets an [Outcome].
//   - [Status] has a [KMSEntry] for each KMS and an [Entry] for each [KeyedDataset].
//   - [Backup] is an exported key record, and [ManagedKey] describes a key for `tarn check`.
//
// The package writes the key records of existing datasets. In memory, it counts the operations that
// need each key, so that [Keyring.Relock] does not unload a key that is in use. It keeps no key.
//
// Each key has a lock in the file keys.lock, which excludes goroutines and processes. Take it with
// [Keyring.Lock] or [Keyring.Share], after the lock of any volume. The keyring locks no volume
// itself. A rewrap or rekey also locks the pool for this process.
package keyring
