package fence

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/mount"
)

// maxListings limits how often a search lists /proc for the children of processes that have exited meanwhile.
const maxListings = 8

// search is one pass over the processes.
type search struct {
	*survey
	// containers has an entry for each mount namespace. It is true for the containers of the volume's pods.
	containers map[string]bool
	// homeMounts has the IDs of the storage host's own mount in all namespaces.
	homeMounts map[uint64]bool
}

func isGone(err error) bool {
	// Opening mountinfo fails with EINVAL while a process exits.
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ESRCH) || errors.Is(err, unix.ENXIO) || errors.Is(err, unix.EINVAL)
}

func ignoreGone(err error) error {
	if isGone(err) {
		return nil
	}
	return err
}

func (s *survey) checkUnused() error {
	users, err := s.users()
	if len(users) > 0 {
		return InUseError(s.Grant, describe(users))
	}
	return err
}

func (s *survey) newSearch() search {
	pass := search{s, map[string]bool{}, map[uint64]bool{}}
	pass.addHomeMounts(s.table)
	pass.addHomeMounts(s.hostTable)
	return pass
}

func (s search) addHomeMounts(table []mount.Info) {
	for _, m := range table {
		if s.isDataset(m) && s.isHome(table, m) {
			s.homeMounts[uint64(m.ID)] = true
		}
	}
}

// users returns the processes that have the volume open, or whose container has it.
func (s *survey) users() (found []process, failure error) {
	pass, seen := s.newSearch(), map[int]bool{os.Getpid(): true}
	for range maxListings {
		entries, err := os.ReadDir("/proc")
		if err != nil {
			return nil, err
		}
		before := len(seen)
		for _, e := range entries {
			pid, err := strconv.Atoi(e.Name())
			if err != nil || seen[pid] {
				continue
			}
			seen[pid] = true
			if isUser, err := pass.isUser(process(pid)); isUser {
				found = append(found, process(pid))
			} else if ignoreGone(err) != nil {
				failure = fault.New(fault.Unavailable, "cannot check whether %s uses volume %s: %w", process(pid), s.VolumeID, err)
			}
		}
		if len(seen) == before {
			break
		}
	}
	return found, failure
}

func (s search) isUser(p process) (bool, error) {
	task, err := p.liveTask()
	if err != nil {
		return false, err
	}
	// The runtime creates a container's raw device with mknod(2), at any path, so no mount shows it.
	if len(s.pods) > 0 && slices.Contains(s.pods, p.podUID()) && p.command() != sandboxCommand {
		return true, nil
	}
	for _, check := range []func(task string) (bool, error){s.isInContainer, s.hasOpenFile, s.hasMappedFile} {
		if isUser, err := check(task); isUser || err != nil {
			return isUser, err
		}
	}
	return false, nil
}

// isInContainer reports whether the task's namespace was given the volume. Many other namespaces have mere copies of
// the host's mounts, as monitoring agents and systemd's services do. These copies end with the originals.
func (s search) isInContainer(task string) (bool, error) {
	namespace, err := namespaceOf(task)
	if isContainer, isKnown := s.containers[namespace]; isKnown || err != nil {
		return isContainer, err
	}
	for _, other := range []string{"/proc/1", "/proc/self"} {
		if host, err := namespaceOf(other); err != nil || host == namespace {
			s.containers[namespace] = false
			return false, err
		}
	}
	table, err := tableOf(task)
	if err != nil {
		return false, err
	}
	s.addHomeMounts(table)
	if !s.hasOwnMount(table) && !s.hasDeviceNode(task, table) {
		_, err := namespaceOf(task) // a task that has exited proves nothing about its namespace
		if err == nil {
			s.containers[namespace] = false
		}
		return false, err
	}
	// The host may have got a new mount since the survey, with copies in all its services.
	if err := s.readTables(); err != nil {
		return false, err
	}
	if table, err = tableOf(task); err != nil {
		return false, err
	}
	s.containers[namespace] = s.hasOwnMount(table) || s.hasDeviceNode(task, table)
	return s.containers[namespace], nil
}

func (s search) hasOwnMount(table []mount.Info) bool {
	return slices.ContainsFunc(s.podMounts(table), func(m mount.Info) bool { return !s.isPlaceOnHost(mount.PlaceOf(table, m)) })
}

// hasDeviceNode searches a container's own /dev for the zvol. It ignores the kernel's name for the device, which each
// privileged container has.
func (s search) hasDeviceNode(task string, table []mount.Info) bool {
	if s.zvol == "" || !slices.ContainsFunc(table, func(m mount.Info) bool { return m.Target == "/dev" && m.FSType == "tmpfs" }) {
		return false
	}
	direct, _ := filepath.Glob(task + "/root/dev/*") // The patterns are valid.
	nested, _ := filepath.Glob(task + "/root/dev/*/*")
	return slices.ContainsFunc(append(direct, nested...), func(path string) bool {
		file, ok := statCached(path, unix.AT_SYMLINK_NOFOLLOW)
		name := s.devices[blockDeviceOf(file)]
		return ok && "/dev/"+name == s.zvol && name != filepath.Base(path)
	})
}

func (s search) hasOpenFile(task string) (bool, error) {
	entries, err := os.ReadDir(task + "/fd")
	links := []string{"cwd", "root"}
	for _, e := range entries {
		links = append(links, "fd/"+e.Name())
	}
	return slices.ContainsFunc(links, func(link string) bool { return s.isPodFile(task + "/" + link) }), err
}

func (s search) hasMappedFile(task string) (bool, error) {
	mappings, err := os.ReadFile(task + "/maps")
	for device, name := range s.devices {
		number := fmt.Sprintf(" %02x:%02x ", unix.Major(device), unix.Minor(device))
		for line := range strings.Lines(string(mappings)) {
			isShared := name != "" && strings.Contains(line, "s ") // a mapped device has the number of its /dev
			var from, to uint64
			if !isShared && !strings.Contains(line, number) {
				continue
			} else if _, err := fmt.Sscanf(line, "%x-%x", &from, &to); err != nil {
				return false, fmt.Errorf("cannot parse the mapping %q: %w", line, err)
			}
			if s.isPodFile(fmt.Sprintf("%s/map_files/%x-%x", task, from, to)) {
				return true, nil
			}
		}
	}
	return false, err
}

// isPodFile reports whether a link in /proc leads to the volume. It also finds a lazily unmounted filesystem.
func (s search) isPodFile(link string) bool {
	file, ok := statCached(link, 0)
	return ok && (s.has(blockDeviceOf(file)) || s.has(unix.Mkdev(file.Dev_major, file.Dev_minor)) && !s.homeMounts[file.Mnt_id])
}

// statCached contacts no server, so a dead NFS mount of another process cannot block it. It fails for a file that
// was closed meanwhile, or whose filesystem has failed.
func statCached(path string, flags int) (file unix.Statx_t, ok bool) {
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

// killUsers does not wait for the processes to exit.
func (s *survey) killUsers(log logrus.FieldLogger) error {
	users, err := s.users()
	again := s.newSearch()
	for _, p := range users {
		name := p.String()
		isKilled, killErr := p.killIf(again.isUser)
		if err = errors.Join(err, ignoreGone(killErr)); isKilled {
			log.WithFields(logrus.Fields{"volume": s.VolumeID, "user": name}).Warn("killed local user")
		}
	}
	return err
}
