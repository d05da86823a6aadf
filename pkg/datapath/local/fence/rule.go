package fence

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/linux/procs"
)

// role is the relation of a process to a volume. A higher role includes the lower ones.
type role int

const (
	bystander role = iota
	// reader has only regular files of a dataset, and only for reading. A reader of a disk is a writer, because it
	// keeps the disk's filesystem mounted.
	reader
	// suspect could be a writer, but a read has timed out. It blocks the volume, and is never killed.
	suspect
	// writer can write to the volume.
	writer
)

// sandboxCommand is the process that keeps a pod's namespaces. It gets no volumes.
const sandboxCommand = "pause"

// namespace describes a mount namespace.
type namespace struct {
	// isContainer is true if the namespace was given the volume.
	isContainer bool
	// hasCopies is true if it has copies of the host's leftover mounts, as monitoring agents and systemd's services do.
	// They end with the originals.
	hasCopies bool
}

// judge decides the roles of the processes during one pass.
type judge struct {
	*survey
	namespaces map[string]namespace
	// hostMounts has the IDs of the storage host's own mounts in all namespaces, and places has those of the others.
	hostMounts map[int]bool
	places     map[int]mount.Place
}

func (s *survey) newJudge() (judge, error) {
	j := judge{s, map[string]namespace{}, map[int]bool{}, map[int]mount.Place{}}
	j.addMounts(s.table)
	j.addMounts(s.hostTable)
	hosts, err := s.processes.HostNamespaces()
	for _, name := range hosts {
		j.namespaces[name] = namespace{}
	}
	return j, err
}

func (j judge) addMounts(table []mount.Info) {
	for _, m := range table {
		if j.isDataset(m) && j.isHosts(table, m) {
			j.hostMounts[m.ID] = true
		} else if j.isOfVolume(m) {
			j.places[m.ID] = mount.PlaceOf(table, m)
		}
	}
}

// roleOf returns the role of a process. For a suspect, it also returns the timeout.
func (j judge) roleOf(p procs.Process) (role, error) {
	isPod, podErr := j.isInPodOfRawDisk(p)
	space, spaceErr := j.namespaceOf(p)
	files := j.podFiles(p)
	canWrite := func(f procs.File) bool { return j.IsDisk() || f.IsWritable || !f.IsRegular } // a directory allows new files
	switch err := errors.Join(podErr, spaceErr); {
	case isPod || space.isContainer || slices.ContainsFunc(files, canWrite):
		return writer, nil
	case errors.Is(err, procs.ErrTimeout):
		return suspect, err
	case err != nil:
		return bystander, err
	// Without copies, the process provably lacks the mount. The host's own namespace may still have it, but then the
	// kernel refuses to unmount it for any user.
	case p.Unread != nil && j.mayHaveLeftover(p, space):
		return suspect, p.Unread
	case len(files) > 0:
		return reader, nil
	}
	return bystander, nil
}

// podFiles omits the files that a process has opened through the storage host's own mounts.
func (j judge) podFiles(p procs.Process) []procs.File {
	return slices.DeleteFunc(slices.Clone(p.Files), func(f procs.File) bool { return j.hostMounts[f.MountID] })
}

// isInPodOfRawDisk relies on the cgroup, because the runtime creates a container's raw device with mknod(2), at any
// path, so no mount shows it.
func (j judge) isInPodOfRawDisk(p procs.Process) (bool, error) {
	if len(j.pods) == 0 {
		return false, nil
	}
	uid, err := j.processes.PodUID(p.PID)
	return slices.Contains(j.pods, uid) && j.processes.Command(p.PID) != sandboxCommand, err
}

func (j judge) mayHaveLeftover(p procs.Process, space namespace) bool {
	return space.hasCopies || j.mayBeInPodOfLeftover(p)
}

// mayBeInPodOfLeftover relies on the kubelet's paths, which contain the pod's UID.
func (j judge) mayBeInPodOfLeftover(p procs.Process) bool {
	return slices.ContainsFunc(j.leftovers(), func(m mount.Info) bool {
		uid, err := j.processes.PodUID(p.PID)
		isInPod := uid != "" && strings.Contains(m.Target, uid)
		return err != nil || isInPod
	})
}

func (j judge) namespaceOf(p procs.Process) (namespace, error) {
	if known, isKnown := j.namespaces[p.Namespace]; isKnown {
		return known, nil
	}
	space, err := j.readNamespace(p)
	if err == nil && space.isContainer {
		// The host may have got a new mount since the survey, with copies in all its services.
		if err = j.readTables(); err == nil {
			space, err = j.readNamespace(p)
		}
	}
	if err != nil {
		return namespace{}, err
	}
	j.namespaces[p.Namespace] = space
	return space, nil
}

func (j judge) readNamespace(p procs.Process) (namespace, error) {
	table, err := j.processes.Mounts(p)
	if err != nil {
		return namespace{}, err
	}
	j.addMounts(table)
	mounts := j.podMounts(table)
	if slices.ContainsFunc(mounts, func(m mount.Info) bool { return !j.isPlaceOnHost(mount.PlaceOf(table, m)) }) {
		return namespace{isContainer: true}, nil
	}
	hasNode, err := j.hasDeviceNode(p, table)
	return namespace{isContainer: hasNode, hasCopies: len(mounts) > 0}, err
}

// hasDeviceNode searches a container's own /dev for the zvol. It ignores the kernel's name for the device, which each
// privileged container has.
func (j judge) hasDeviceNode(p procs.Process, table []mount.Info) (bool, error) {
	hasOwnDev := slices.ContainsFunc(table, func(m mount.Info) bool { return m.Target == "/dev" && m.FSType == "tmpfs" })
	if j.zvol == "" || !hasOwnDev {
		return false, nil
	}
	nodes, err := j.processes.DeviceNodes(p)
	for path, number := range nodes {
		if name := j.devices[number]; "/dev/"+name == j.zvol && name != filepath.Base(path) {
			return true, nil
		}
	}
	return false, err
}
