// Package writeback saves the mapped writes of a local dataset that has run out of space.
//
// OpenZFS checks the quota for such a write only when it writes the page back. It then keeps the page in memory, but
// msync(2) and fsync(2) report success (zpl_putpage in zpl_file.c, https://github.com/openzfs/zfs/issues/6047). The next
// unmount discards the page. So after the last writer, a [Saver] raises the quota once, or records the loss.
//
// Its only state is in the properties of record.QuotaRaise and record.UnsavedWritesSetting. It takes no lock, because its
// callers have locked the volume or drained the pool.
package writeback
