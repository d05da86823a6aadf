// Package tune raises the kernel's I/O settings of staged volumes where their defaults are slow: the
// request size of a disk, and the readahead of an NFS mount.
//
// It replaces only a value that the kernel has chosen. Any other value is the user's and stays. No
// setting affects durability, so a failure is logged and never fails a call.
//
// The node calls [Tuner.Tune] for each new device. [Tuner.Run] covers the volumes that were staged
// before the daemon started, and the values that udev or a rescan reset. The package stores
// nothing and takes no lock of a volume. At worst, it tunes a device that has just replaced a volume's.
package tune
