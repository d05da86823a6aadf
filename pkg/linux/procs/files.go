package procs

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// Devices has the numbers of filesystems and block devices. The value is the kernel's name of a block device, or "".
type Devices map[uint64]string

// File is a file that a process has open or mapped, also on a filesystem that was unmounted lazily.
type File struct {
	// MountID is the mount through which the file was opened.
	MountID int
	// IsRegular is false for a directory, a device and so on.
	IsRegular bool
	// IsWritable is true if the file was opened for writing.
	IsWritable bool
}

func (r Reader) openFiles(task string, devices Devices) ([]File, error) {
	entries, err := os.ReadDir(task + "/fd")
	if err != nil {
		return nil, err
	}
	links := []string{task + "/cwd", task + "/root"}
	for _, e := range entries {
		links = append(links, task+"/fd/"+e.Name())
	}
	return r.linkedFiles(links, devices)
}

func (r Reader) mappedFiles(task string, devices Devices) ([]File, error) {
	mappings, err := bounded(r, task+"/maps", func() ([]byte, error) { return os.ReadFile(task + "/maps") })
	if err != nil {
		return nil, err
	}
	var links []string
	numbers, hasBlockDevice := map[string]bool{}, false
	for device, name := range devices {
		numbers[fmt.Sprintf("%02x:%02x", unix.Major(device), unix.Minor(device))] = true
		hasBlockDevice = hasBlockDevice || name != ""
	}
	for line := range strings.Lines(string(mappings)) {
		fields := strings.SplitN(line, " ", 5) // the addresses, the rights, the offset and the device (proc_pid_maps(5))
		if len(fields) < 5 {
			return nil, fmt.Errorf("cannot parse the mapping %q", line)
		}
		mayBeDevice := hasBlockDevice && strings.HasSuffix(fields[1], "s") // a mapped device has the number of its /dev
		if !mayBeDevice && !numbers[fields[3]] {
			continue
		}
		var from, to uint64
		if _, err := fmt.Sscanf(fields[0], "%x-%x", &from, &to); err != nil {
			return nil, fmt.Errorf("cannot parse the mapping %q: %w", line, err)
		}
		links = append(links, fmt.Sprintf("%s/map_files/%x-%x", task, from, to))
	}
	return r.linkedFiles(links, devices)
}

// linkedFiles follows links in /proc. It stops at the first timeout, because the next link often leads to the same server.
func (r Reader) linkedFiles(links []string, devices Devices) (files []File, _ error) {
	for _, link := range links {
		file, err := bounded(r, link, func() (*File, error) { return linkedFile(link, devices), nil })
		if err != nil {
			return files, err
		}
		if file != nil {
			files = append(files, *file)
		}
	}
	return files, nil
}

// linkedFile returns nil for a file on another device.
func linkedFile(link string, devices Devices) *File {
	file, ok := StatCached(link, 0)
	_, isDevice := devices[blockDeviceOf(file)]
	_, isOnDevice := devices[unix.Mkdev(file.Dev_major, file.Dev_minor)]
	if !ok || !isDevice && !isOnDevice {
		return nil
	}
	// The link's own mode shows how the file was opened (tid_fd_update_inode in fs/proc/fd.c).
	own, err := os.Lstat(link)
	isWritable := err != nil || own.Mode()&unix.S_IWUSR != 0
	return &File{MountID: int(file.Mnt_id), IsRegular: file.Mode&unix.S_IFMT == unix.S_IFREG, IsWritable: isWritable}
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
