// Package failpoint marks the start and end of each side effect on the host.
//
// In release builds the marks do nothing. With the build tag `faults`, a test can kill the
// process at any mark, or make the side effect fail or hang. See test/faults/steps.
package failpoint

import "context"

// Kind is a category of side effect.
type Kind string

// These are the kinds of side effects. Reading a file is not a side effect. Running a child
// process is always treated as a side effect.
const (
	// Child is the execution of a child process.
	Child Kind = "child"
	// Configfs is a write, mkdir, rmdir, symlink or unlink in configfs.
	Configfs Kind = "configfs"
	// File is an operation that creates, writes, renames or removes a file or directory.
	File Kind = "file"
	// Ioctl is a request that Tarn sends directly to the ZFS kernel module, without running zfs.
	Ioctl Kind = "ioctl"
	// Mount is a system call that changes the mount table.
	Mount Kind = "mount"
)

// Do calls the effect function and marks the start and end of the call. If a test injects an
// error, Do returns that error without calling the function.
func Do(ctx context.Context, kind Kind, name string, effect func() error) error {
	end, err := Begin(ctx, kind, name)
	if err != nil {
		return err
	}
	defer end()
	return effect()
}
