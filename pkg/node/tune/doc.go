// Package tune changes the kernel's I/O settings of staged volumes where their defaults are slow: the
// request size of a disk, and the readahead of a disk or an NFS mount.
//
// It replaces only a value that the kernel has chosen. Any other value is the user's and stays. No
// setting affects durability, so a failure is logged and never fails a call.
//
// The node calls [Tuner.Tune] for each new device. [Tuner.Run] covers the volumes that were staged
// before the daemon started, and the values that udev or a rescan reset. The package keeps no
// state on disk and does not lock volumes. If a volume is unstaged during a check, another device can
// get its number and be tuned instead, which is harmless.
package tune
