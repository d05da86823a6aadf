package node

import (
	"errors"
	"io"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// prepareTarget ensures that the target path is an empty directory, or an empty file for a
// block volume. It fails if the path contains data. The caller must ensure that nothing is
// mounted at the path, because Lstat could hang on an unresponsive mount.
func (s *Service) prepareTarget(path string, block bool) (made bool, err error) {
	st, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		err = s.createTarget(path, block)
		return err == nil, err
	case err != nil:
		return false, fault.New(fault.Precondition, "cannot use the target path: %w", err)
	case st.IsDir():
		empty, err := isEmpty(path)
		switch {
		case err != nil:
			return false, fault.New(fault.Precondition, "cannot use the target path: %w", err)
		case !empty:
			return false, fault.New(fault.Precondition, "target path %s is a non-empty directory: empty it first", path)
		case !block:
			return false, nil
		}
		if err := s.disk.rmdir(path); err != nil {
			return false, fault.New(fault.Precondition, "cannot use the target path: %w", err)
		}
		err = s.createTarget(path, block)
		return err == nil, err
	case block && st.Mode().IsRegular() && st.Size() == 0:
		return false, nil
	}
	return false, fault.New(fault.Precondition, "target path %s is %s: remove it first", path, describeFileType(st))
}

func (s *Service) createTarget(path string, block bool) error {
	mk := s.disk.mkdir
	if block {
		mk = s.disk.mkfile
	}
	if err := mk(path); err != nil {
		return fault.New(fault.Precondition, "cannot create the target path: %w", err)
	}
	return nil
}

// removeTarget removes an unmounted target path if it is an empty directory or an empty
// file. It never removes data or the parent directory. A missing path is not an error.
func (s *Service) removeTarget(path string) error {
	st, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, unix.ENOTDIR):
		return nil
	case err != nil:
		return fault.New(fault.Unavailable, "cannot remove the target path: %w", err)
	case st.IsDir():
		err = s.disk.rmdir(path)
	case st.Mode().IsRegular() && st.Size() == 0:
		err = s.disk.rmfile(path)
	default:
		return fault.New(fault.Precondition, "target path %s is %s that the driver did not create: remove it by hand", path, describeFileType(st))
	}
	switch {
	case err == nil, errors.Is(err, fs.ErrNotExist):
		return nil
	case errors.Is(err, unix.ENOTEMPTY):
		return fault.New(fault.Precondition, "target path %s is not mounted but contains files on the node's own disk: move the files elsewhere", path)
	}
	return fault.New(fault.Unavailable, "cannot remove the target path: %w", err)
}

func isEmpty(dir string) (bool, error) {
	f, err := os.Open(dir)
	if err != nil {
		return false, err
	}
	defer f.Close() //nolint:errcheck // opened for reading
	names, err := f.Readdirnames(1)
	if len(names) > 0 {
		return false, nil
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return err == nil, err
}

func describeFileType(st fs.FileInfo) string {
	switch {
	case st.Mode()&fs.ModeSymlink != 0:
		return "a symbolic link"
	case st.IsDir():
		return "a directory"
	case st.Mode().IsRegular():
		return "a file"
	}
	return "a special file"
}
