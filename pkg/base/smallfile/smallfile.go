// Package smallfile reads the files that Tarn polls, with few system calls. It is not meant for
// pipes or devices, because a read that waits occupies a thread.
package smallfile

import (
	"errors"
	"io/fs"

	"golang.org/x/sys/unix"
)

// Read is like os.ReadFile. It omits fstat(2), and the calls that register the file with the
// runtime's poller, which are more than half of all calls for a file in /proc.
func Read(path string) ([]byte, error) {
	fd, err := uninterrupted(func() (int, error) { return unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0) })
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	defer unix.Close(fd) //nolint:errcheck // it was only read
	var content []byte
	var page [4096]byte
	for {
		n, err := uninterrupted(func() (int, error) { return unix.Read(fd, page[:]) })
		if err != nil {
			return nil, &fs.PathError{Op: "read", Path: path, Err: err}
		}
		if n == 0 {
			return content, nil
		}
		content = append(content, page[:n]...)
	}
}

// uninterrupted retries a system call that a signal has interrupted.
func uninterrupted(call func() (int, error)) (int, error) {
	for {
		if n, err := call(); !errors.Is(err, unix.EINTR) {
			return n, err
		}
	}
}
