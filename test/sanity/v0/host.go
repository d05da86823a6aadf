package sanityv0

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/mount"
)

// Host accesses the node's filesystem on behalf of the orchestrator and the workload. Nil
// functions default to the local machine. If Mounted is set, the mounts may be fake, so
// Write and Read have no default. The data checks are skipped without them.
type Host struct {
	// MakeDir creates a directory if path does not exist, as an orchestrator does before a call.
	// It keeps an existing file, which is the target of an earlier block publication.
	MakeDir func(path string) error
	// Remove removes a file or an empty directory. A missing path is not an error.
	Remove func(path string) error
	// Mounted counts the lines of the mount table for that mount point.
	Mounted func(path string) (int, error)
	// Write writes data to the volume at path and syncs it. It writes a file in a mounted
	// volume. If block is set, path must be a block device and is written from the start.
	Write func(path string, block bool, data []byte) error
	// Read reads the first size bytes of what Write wrote, or of a block device.
	Read func(path string, block bool, size int) ([]byte, error)
}

func (h Host) withDefaults() Host {
	local := LocalHost()
	if h.MakeDir == nil {
		h.MakeDir = local.MakeDir
	}
	if h.Remove == nil {
		h.Remove = local.Remove
	}
	if h.Mounted == nil {
		h.Mounted = local.Mounted
		if h.Write == nil && h.Read == nil {
			h.Write, h.Read = local.Write, local.Read
		}
	}
	return h
}

// hasData reports whether data can be written and read.
func (h Host) hasData() bool { return h.Write != nil && h.Read != nil }

// makeLocalDir does not look first, because a call that has missed its deadline can create a block target at any moment.
func makeLocalDir(path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
		return err
	}
	if err := os.Mkdir(path, 0o750); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// LocalHost returns a Host for the suite's own machine and mount namespace.
func LocalHost() Host {
	return Host{
		MakeDir: makeLocalDir,
		Remove: func(path string) error {
			if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
			return nil
		},
		Mounted: func(path string) (int, error) {
			table, err := os.ReadFile("/proc/self/mountinfo")
			if err != nil {
				return 0, err
			}
			return countMounts(bytes.NewReader(table), resolved(path))
		},
		Write: localWrite,
		Read:  localRead,
	}
}

// resolved follows the links in the directory of path, but never touches path
// itself: a mount there may hang.
func resolved(path string) string {
	if dir, err := filepath.EvalSymlinks(filepath.Dir(path)); err == nil {
		return filepath.Join(dir, filepath.Base(path))
	}
	return filepath.Clean(path)
}

// countMounts counts the lines of a mountinfo table, proc_pid_mountinfo(5),
// whose mount point is path.
func countMounts(table io.Reader, path string) (int, error) {
	n := 0
	lines := bufio.NewScanner(table)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if len(fields) > 4 && mount.Unescape(fields[4]) == path {
			n++
		}
	}
	return n, lines.Err()
}

// dataFile is the file that Write makes in a mounted volume.
const dataFile = "sanity-data"

func localWrite(path string, block bool, data []byte) error {
	flags := os.O_WRONLY
	if block {
		if err := mustBeBlockDevice(path); err != nil {
			return err
		}
	} else {
		path, flags = filepath.Join(path, dataFile), flags|os.O_CREATE|os.O_TRUNC
	}
	f, err := os.OpenFile(path, flags, 0o640)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Sync(), f.Close())
}

func localRead(path string, block bool, size int) ([]byte, error) {
	if block {
		if err := mustBeBlockDevice(path); err != nil {
			return nil, err
		}
	} else {
		path = filepath.Join(path, dataFile)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	data := make([]byte, size)
	if _, err = io.ReadFull(f, data); err != nil {
		err = fmt.Errorf("read %d bytes of %s: %w", size, path, err)
	}
	return data, errors.Join(err, f.Close())
}

func mustBeBlockDevice(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if info.Mode()&(fs.ModeDevice|fs.ModeCharDevice) != fs.ModeDevice {
		return fmt.Errorf("%s is no block device but %s", path, info.Mode())
	}
	return nil
}
