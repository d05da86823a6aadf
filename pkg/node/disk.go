package node

import (
	"context"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/failpoint"
)

// disk is the interface through which this package creates and removes mount points.
// Tests replace it to inject failures.
type disk interface {
	// mkdir creates a directory and its parents.
	mkdir(path string) error
	// mkfile creates an empty file and its parent directories. It fails if the file exists.
	mkfile(path string) error
	// rmdir removes a directory only when it is empty and nothing is mounted
	// on it.
	rmdir(path string) error
	// rmfile removes a file only when nothing is mounted on it.
	rmfile(path string) error
}

type hostDisk struct{}

func (hostDisk) mkdir(path string) error {
	return fileFailpoint("mkdir", func() error { return os.MkdirAll(path, 0o750) })
}

func (d hostDisk) mkfile(path string) error {
	if err := d.mkdir(filepath.Dir(path)); err != nil {
		return err
	}
	return fileFailpoint("mkfile", func() error {
		f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY|unix.O_NOFOLLOW, 0o640)
		if err != nil {
			return err
		}
		return f.Close()
	})
}

func (hostDisk) rmdir(path string) error {
	if err := fileFailpoint("rmdir", func() error { return unix.Rmdir(path) }); err != nil {
		return &os.PathError{Op: "rmdir", Path: path, Err: err}
	}
	return nil
}

func (hostDisk) rmfile(path string) error {
	if err := fileFailpoint("unlink", func() error { return unix.Unlink(path) }); err != nil {
		return &os.PathError{Op: "unlink", Path: path, Err: err}
	}
	return nil
}

func fileFailpoint(what string, effect func() error) error {
	return failpoint.Do(context.Background(), failpoint.File, what, effect)
}
