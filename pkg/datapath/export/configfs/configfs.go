// Package configfs accesses the kernel's configfs. The SCSI and NVMe targets are configured there
// by creating directories, writing attributes and linking items.
//
// The package provides only single operations. The exporters put them in the order that the
// kernel requires, and the fakes in test/fake model the kernel's restrictions.
package configfs

// Root is where configfs is mounted, by systemd's sys-kernel-config.mount
// or by hand.
const Root = "/sys/kernel/config"

// MaxValueBytes is the maximum length of an attribute value, which is the page size minus
// one byte. configfs silently truncates longer values (fill_write_buffer in
// fs/configfs/file.c).
const MaxValueBytes = 4095

// FS gives access to a configfs tree. Paths are slash-separated and relative to the root of
// the tree. They must not contain "." or ".." elements, except that "." alone means the
// root.
//
// Every error is an *fs.PathError that wraps an errno, so errors.Is works with syscall.Errno
// and fs.ErrNotExist. Error messages never contain attribute values.
type FS interface {
	// Mkdir creates a directory. The kernel automatically fills the directory with attribute
	// files and subdirectories. Mkdir fails if the parent is missing or the kernel rejects the
	// name.
	Mkdir(path string) error
	// Rmdir removes a directory, including the files and subdirectories that the kernel created
	// in it.
	Rmdir(path string) error
	// Write sets an existing attribute with a single write(2). It returns EINVAL if value is
	// empty or contains a newline.
	Write(path, value string) error
	// Read returns an attribute without the newline at its end.
	Read(path string) (string, error)
	// Symlink creates a symbolic link, like os.Symlink. Both arguments are relative to the root
	// of the FS.
	Symlink(target, path string) error
	// Unlink removes a symbolic link. It cannot remove attributes or directories.
	Unlink(path string) error
	// List returns the entries of a directory, sorted by name.
	List(path string) ([]Entry, error)
}

// Kind is the type of a directory entry.
type Kind int

// The kinds of entries.
const (
	Directory Kind = iota + 1
	Attribute
	Link
)

func (k Kind) String() string {
	switch k {
	case Directory:
		return "directory"
	case Attribute:
		return "attribute"
	case Link:
		return "link"
	}
	return "unknown"
}

// Entry is one name in a directory.
type Entry struct {
	Name string
	Kind Kind
	// Target is the destination of a Link, relative to the root of the FS.
	Target string
}
