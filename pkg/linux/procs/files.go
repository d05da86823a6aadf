package procs

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// File is a file that a process has open or mapped, also on a filesystem that was unmounted lazily.
type File struct {
	// Path is the name of the file for its process. It is meant for messages.
	Path string
	// MountID is the mount through which the file was opened.
	MountID int
	// Device is the number of the file's filesystem, or zero if that has failed.
	Device uint64
	// MappedDevice is the Device of the file's Mapping, or zero for an open file.
	MappedDevice uint64
	// BlockDevice is the number of a block device, or zero for another kind of file.
	BlockDevice uint64
	// IsRegular is false for a directory, a device and so on.
	IsRegular bool
	// IsWritable is true if the file was opened for writing.
	IsWritable bool
}

// link is a link in /proc that leads to a file of a process.
type link struct {
	path string
	// mapping is zero for an open file.
	mapping Mapping
}

func (r Reader) openFiles(task string, filter Filter) ([]File, error) {
	entries, err := os.ReadDir(task + "/fd")
	if err != nil {
		return nil, err
	}
	links := []link{{path: task + "/cwd"}, {path: task + "/root"}, {path: task + "/exe"}}
	for _, e := range entries {
		links = append(links, link{path: task + "/fd/" + e.Name()})
	}
	return r.linkedFiles(links, filter)
}

func (r Reader) mappedFiles(task string, filter Filter) ([]File, error) {
	mappings, err := bounded(r, task+"/maps", func() ([]byte, error) { return os.ReadFile(task + "/maps") })
	if err != nil {
		return nil, err
	}
	var links []link
	for line := range strings.Lines(string(mappings)) {
		addresses, m, err := parseMapping(line)
		if err != nil {
			return nil, err
		}
		if !filter.MayHave(m) {
			continue
		}
		var from, to uint64
		if _, err := fmt.Sscanf(addresses, "%x-%x", &from, &to); err != nil {
			return nil, fmt.Errorf("cannot parse the mapping %q: %w", line, err)
		}
		links = append(links, link{fmt.Sprintf("%s/map_files/%x-%x", task, from, to), m})
	}
	return r.linkedMappings(links, filter)
}

// linkedMappings follows no link after a timeout, because even readlink(2) waits for the process's lock there
// (map_files_get_link in fs/proc/base.c). The remaining files have only the facts of their mappings.
func (r Reader) linkedMappings(links []link, filter Filter) (files []File, timeout error) {
	for _, l := range links {
		if timeout == nil {
			var found []File
			found, timeout = r.linkedFiles([]link{l}, filter)
			files = append(files, found...)
		}
		if known := (File{Path: l.mapping.Path, MappedDevice: l.mapping.Device}); timeout != nil && filter.Has(known) {
			files = append(files, known)
		}
	}
	return files, timeout
}

func parseMapping(line string) (addresses string, _ Mapping, _ error) {
	fields := strings.SplitN(line, " ", 5) // the addresses, the rights, the offset and the device (proc_pid_maps(5))
	if len(fields) < 5 {
		return "", Mapping{}, fmt.Errorf("cannot parse the mapping %q", line)
	}
	majorText, minorText, _ := strings.Cut(fields[3], ":")
	major, majorErr := strconv.ParseUint(majorText, 16, 32)
	minor, minorErr := strconv.ParseUint(minorText, 16, 32)
	if err := errors.Join(majorErr, minorErr); err != nil {
		return "", Mapping{}, fmt.Errorf("cannot parse the mapping %q: %w", line, err)
	}
	_, path, _ := strings.Cut(fields[4], " ") // it follows the inode
	return fields[0], Mapping{unix.Mkdev(uint32(major), uint32(minor)), strings.TrimSpace(path), strings.HasSuffix(fields[1], "s")}, nil
}

// linkedFiles follows links. After a timeout, it follows only those into /dev, because the others often lead to the
// same server.
func (r Reader) linkedFiles(links []link, filter Filter) (files []File, timeout error) {
	for _, l := range links {
		if timeout != nil && !strings.HasPrefix(l.target(), "/dev/") {
			continue
		}
		file, err := bounded(r, l.path, func() (*File, error) { return r.linkedFile(l, filter), nil })
		if file != nil {
			files = append(files, *file)
		}
		timeout = cmp.Or(timeout, err)
	}
	return files, timeout
}

// target returns "" for a file that was closed meanwhile, or whose path is too long. It never waits for a filesystem.
func (l link) target() string {
	target, _ := os.Readlink(l.path)
	return target
}

// linkedFile returns nil for a file that the filter rejects.
func (r Reader) linkedFile(l link, filter Filter) *File {
	stat := statLink
	if r.Stat != nil {
		stat = r.Stat
	}
	file, exists := stat(l.path)
	file.MappedDevice = l.mapping.Device
	if !exists || !filter.Has(file) {
		return nil
	}
	file.Path, file.IsWritable = l.target(), l.isWritable()
	return &file
}

// isWritable relies on the link's own mode, which shows how the file was opened (tid_fd_update_inode in fs/proc/fd.c).
func (l link) isWritable() bool {
	if strings.HasSuffix(l.path, "/exe") { // its mode is fixed
		return false
	}
	own, err := os.Lstat(l.path)
	return err != nil || own.Mode()&unix.S_IWUSR != 0
}

func statLink(path string) (_ File, exists bool) {
	file, ok := StatCached(path, 0)
	if !ok { // XFS refuses that after a shutdown, but the file still keeps its mount busy
		id, err := MountID(path)
		return File{MountID: id}, err == nil
	}
	return File{
		MountID: int(file.Mnt_id), Device: unix.Mkdev(file.Dev_major, file.Dev_minor),
		BlockDevice: blockDeviceOf(file), IsRegular: file.Mode&unix.S_IFMT == unix.S_IFREG,
	}, true
}

// MountID returns the ID of the mount that contains path. It uses O_PATH, because stat calls the filesystem and can block.
func MountID(path string) (id int, err error) {
	fd, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, fmt.Errorf("cannot open %s: %w", path, err)
	}
	info, err := os.ReadFile(fmt.Sprintf("/proc/self/fdinfo/%d", fd))
	if err == nil {
		_, value, _ := strings.Cut(string(info), "mnt_id:")
		_, err = fmt.Sscan(value, &id)
	}
	return id, errors.Join(err, unix.Close(fd))
}

// StatCached returns the type, the devices and the mount of a file without contacting an NFS server. It fails for a file
// that was closed meanwhile, or whose filesystem has failed.
func StatCached(path string, flags int) (file unix.Statx_t, ok bool) {
	err := unix.Statx(unix.AT_FDCWD, path, flags|unix.AT_STATX_DONT_SYNC|unix.AT_NO_AUTOMOUNT, unix.STATX_TYPE|unix.STATX_MNT_ID, &file)
	return file, err == nil
}

// blockDeviceOf returns zero for another kind of file.
func blockDeviceOf(file unix.Statx_t) uint64 {
	if file.Mode&unix.S_IFMT != unix.S_IFBLK {
		return 0
	}
	return unix.Mkdev(file.Rdev_major, file.Rdev_minor)
}
