package procs

// Filter selects the files that an inspection returns. It must be safe for concurrent use.
type Filter interface {
	// Has reports whether the file is wanted. Its Path is not set yet.
	Has(File) bool
	// MayHave reports whether the file of a mapping can be wanted. It saves a read for most mappings.
	MayHave(Mapping) bool
}

// Mapping is a line of proc_pid_maps(5).
type Mapping struct {
	// Device is the number of the file's filesystem.
	Device   uint64
	Path     string
	IsShared bool
}

// Devices has the numbers of filesystems and block devices. The value is the kernel's name of a block device, or "".
// As a Filter, it selects these block devices, and the files on these filesystems.
type Devices map[uint64]string

// Has implements Filter.
func (d Devices) Has(f File) bool {
	_, isDevice := d[f.BlockDevice]
	_, isOnDevice := d[f.Device]
	return isDevice || isOnDevice
}

// MayHave implements Filter.
func (d Devices) MayHave(m Mapping) bool {
	if _, isOnDevice := d[m.Device]; isOnDevice || !m.IsShared {
		return isOnDevice
	}
	for _, name := range d {
		if name != "" {
			return true // a mapped block device has the number of its /dev
		}
	}
	return false
}
