//go:build unix

package unpack

import (
	"io/fs"
	"syscall"
)

// umask is read at the start of the program, because umask(2) can only read the mask by changing it.
var umask = func() fs.FileMode {
	mask := syscall.Umask(0o077)
	syscall.Umask(mask)
	return fs.FileMode(mask)
}()
