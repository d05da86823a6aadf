package nvmet

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	model        = "Tarn"
	serialLength = 20 // NVMET_SN_MAX_SIZE
	// maxFirstControllerID leaves a quarter of the IDs, which all subsystems of a host share.
	maxFirstControllerID = 0xc000
)

// subsystem gives one node access to one volume. Its directory is created first and removed last,
// so that it reveals all other leftovers in configfs.
type subsystem struct{ uuid, node, nqn, hostNQN string }

func newSubsystem(s volume.Subsystem) subsystem { return subsystem{s.UUID, s.Node, s.NQN, s.Host()} }

func (e *Exporter) subsystemOf(uuid string, g export.Grant) subsystem {
	return newSubsystem(e.cfg.Naming.Subsystem(uuid, g.Node, g.Publication))
}

func (s subsystem) dir() string       { return subsystemsDir + s.nqn }
func (s subsystem) namespace() string { return s.dir() + "/namespaces/1" }
func (s subsystem) allowed() string   { return s.dir() + "/allowed_hosts/" }
func (s subsystem) host() string      { return hostsDir + s.hostNQN }

// identity returns the settings by which a node recognizes its disk, on any host.
func (s subsystem) identity() []setting {
	u := s.uuid
	return []setting{
		{"attr_serial", u[:serialLength]}, {"attr_model", model},
		{"namespaces/1/device_uuid", strings.Join([]string{u[:8], u[8:12], u[12:16], u[16:20], u[20:]}, "-")},
	}
}

// subsystems returns the subsystems of a volume, or of all volumes if uuid is empty.
func (c call) subsystems(uuid string) (list []subsystem, err error) {
	names, err := c.names(subsystemsDir, configfs.Directory, c.cfg.Naming.Volume(uuid))
	for _, name := range names {
		if s, ok := c.cfg.Naming.ParseSubsystem(name); ok {
			list = append(list, newSubsystem(s))
		}
	}
	return list, err
}

// subsystemState is a subsystem as the kernel has it.
type subsystemState struct {
	exists, admitsNode bool
	// device is the name of the served device. It is empty if the subsystem is incomplete or admits other hosts.
	device string
}

func (c call) readSubsystem(s subsystem) (subsystemState, error) {
	hosts, exists, err := c.tree.Entries(path.Clean(s.allowed()), configfs.Link, "")
	state := subsystemState{exists: exists, admitsNode: len(hosts) == 1 && hosts[0].Target == s.host()}
	if !exists || len(hosts) > 0 && !state.admitsNode {
		return state, err
	}
	if ok, err := c.has(s.dir(), append(s.identity(), setting{"attr_allow_any_host", "0"}, setting{"namespaces/1/enable", "1"})...); !ok {
		return state, err
	}
	device, err := c.tree.Read(s.namespace() + "/device_path")
	state.device = path.Base(device)
	return state, err
}

// ensureSubsystem does everything except for the links to the ports.
func (c call) ensureSubsystem(s subsystem, g export.Grant) error {
	keys, err := c.keysOf(g)
	if err != nil {
		return err
	}
	want := subsystemState{exists: true, admitsNode: true, device: c.deviceName(s.uuid, g.ReadOnly)}
	state, err := c.readSubsystem(s)
	if err != nil {
		return err
	}
	if hasKeys, err := c.has(s.host(), keys...); err != nil || hasKeys && state == want {
		return err
	}
	if state.device != want.device {
		if state.exists {
			c.cfg.Log.WithField("subsystem", s.nqn).Warn("recreating incomplete or misconfigured subsystem")
			if err := c.removeSubsystem(s); err != nil {
				return err
			}
		}
		if err := c.createSubsystem(s, want.device); err != nil {
			return err
		}
	}
	if err := c.admit(s, keys); err != nil {
		return err
	}
	if state, err = c.readSubsystem(s); err == nil && state != want {
		return fmt.Errorf("the kernel did not keep the settings of subsystem %s", s.nqn)
	}
	return err
}

// createSubsystem chooses the controller IDs at random. After a move, a node rejects a new path
// that has the ID of its path to the former host (nvme_validate_cntlid).
func (c call) createSubsystem(s subsystem, device string) error {
	link, err := c.linkDevice(device)
	if err != nil {
		return err
	}
	for _, dir := range []string{s.dir(), s.namespace()} {
		if err := c.tree.Mkdir(dir); err != nil {
			return err
		}
	}
	firstID := setting{"attr_cntlid_min", strconv.Itoa(1 + rand.IntN(maxFirstControllerID))}
	if err := c.write(s.dir(), append(s.identity(), firstID)...); err != nil {
		return err
	}
	return c.write(s.namespace(), setting{"device_path", link}, setting{"enable", "1"})
}

// removeSubsystem fences a node. Unlinking closes its connections, so it gets no error for its
// requests. Disabling a namespace then waits for those requests (nvmet_ns_disable).
func (c call) removeSubsystem(s subsystem) error {
	if err := c.ensureLinks(s.nqn, nil); err != nil {
		return err
	}
	namespaces, err := c.namespaces(s.nqn)
	if err != nil {
		return err
	}
	for _, dir := range namespaces {
		if err := c.write(dir, setting{"enable", "0"}); err != nil {
			return err
		}
		if err := c.tree.Rmdir(dir); err != nil {
			return err
		}
	}
	if err := c.removeHost(s); err != nil {
		return err
	}
	return c.tree.Rmdir(s.dir())
}

// namespaces returns the directories of a subsystem's namespaces.
func (c call) namespaces(nqn string) ([]string, error) {
	dir := subsystemsDir + nqn + "/namespaces/"
	list, err := c.names(dir, configfs.Directory, "")
	for i := range list {
		list[i] = dir + list[i]
	}
	return list, err
}

// announceSize makes the connected nodes read the size of a volume again.
func (c call) announceSize(uuid string) error {
	list, err := c.subsystems(uuid)
	for _, s := range list {
		isEnabled, stepErr := c.has(s.namespace(), setting{"enable", "1"})
		if isEnabled {
			stepErr = c.write(s.namespace(), setting{"revalidate_size", "1"})
		}
		err = errors.Join(err, stepErr)
	}
	return err
}
