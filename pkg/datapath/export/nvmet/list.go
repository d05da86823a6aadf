package nvmet

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// List implements export.Exporter. The result is sorted by UUID. A mapped device without a subsystem
// is an incomplete export, and so is a subsystem whose portals are all closed.
func (e *Exporter) List(ctx context.Context) (list []export.Status, err error) {
	c := e.begin(ctx)
	devices, err := e.cfg.Mapper.List()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	byUUID := map[string][]subsystem{}
	for _, name := range devices {
		if uuid, ok := strings.CutPrefix(name, e.deviceName("", false)); ok && volume.ValidUUID(uuid) {
			byUUID[uuid] = nil
		}
	}
	subsystems, err := c.subsystems("")
	if err != nil {
		return nil, err
	}
	for _, s := range subsystems {
		byUUID[s.uuid] = append(byUUID[s.uuid], s)
	}
	ports, err := c.openPorts()
	if err != nil {
		return nil, err
	}
	for _, uuid := range slices.Sorted(maps.Keys(byUUID)) {
		st, exists, err := c.status(uuid, byUUID[uuid], ports)
		if err != nil {
			return nil, err
		}
		if exists {
			list = append(list, st)
		}
	}
	return list, nil
}

// Status implements export.Exporter. Of the other volumes, it reads only the names.
func (e *Exporter) Status(ctx context.Context, uuid string) (export.Status, bool, error) {
	if !volume.ValidUUID(uuid) {
		return export.Status{}, false, nil
	}
	c := e.begin(ctx)
	subsystems, listErr := c.subsystems(uuid)
	ports, err := c.openPorts()
	if err := errors.Join(listErr, err); err != nil {
		return export.Status{}, false, err
	}
	return c.status(uuid, subsystems, ports)
}

// openPorts returns the instance's ports that accept connections.
func (c call) openPorts() (open []port, err error) {
	ports, err := c.ports()
	for _, p := range slices.DeleteFunc(ports, func(p port) bool { return !p.isOurs }) {
		isClosed, readErr := c.cfg.Firewall.IsClosed(p.portal)
		if err = errors.Join(err, readErr); !isClosed {
			open = append(open, p)
		}
	}
	return open, err
}

func (c call) status(uuid string, subsystems []subsystem, ports []port) (st export.Status, exists bool, err error) {
	name := c.deviceName(uuid, false)
	d, exists, err := c.findDevice(name)
	if err != nil {
		return st, false, err
	}
	st = export.Status{UUID: uuid, Complete: exists && !d.IsSuspended && len(subsystems) > 0}
	if number := zvolNumber(d.Table); number != "" {
		if st.Source, err = c.cfg.SourceAt(c.ctx, number); err != nil { // a concurrent call can delete the volume
			c.cfg.Log.WithError(err).WithField("device", name).Debug("cannot find the zvol of a mapped device")
		}
	}
	for _, s := range subsystems {
		state, readErr := c.readSubsystem(s)
		linked, err := c.linkedPorts(ports, s.nqn)
		if err := errors.Join(readErr, err); err != nil {
			return st, false, err
		}
		if state.admitsNode {
			st.Clients = append(st.Clients, s.node)
		}
		st.Complete = st.Complete && state.admitsNode && strings.TrimSuffix(state.device, readOnlySuffix) == name && len(linked) > 0
	}
	return st, exists || len(subsystems) > 0, nil
}

// ListForeign implements export.Exporter. It reports the first device of each subsystem.
func (e *Exporter) ListForeign(ctx context.Context) (list []export.Foreign, err error) {
	c := e.begin(ctx)
	names, err := c.names(subsystemsDir, configfs.Directory, "")
	for _, nqn := range names {
		if _, isOurs := e.cfg.Naming.ParseSubsystem(nqn); isOurs {
			continue
		}
		other := export.Foreign{Name: nqn}
		namespaces, err := c.namespaces(nqn)
		if len(namespaces) > 0 {
			other.Source, err = c.tree.Read(namespaces[0] + "/device_path")
		}
		if err != nil {
			return nil, err
		}
		list = append(list, other)
	}
	return list, err
}

// ForeignAt returns the subsystems of other programs or instances that keep this instance from using a portal.
func (e *Exporter) ForeignAt(ctx context.Context, portal netip.AddrPort) ([]string, error) {
	links, err := e.begin(ctx).linksAt(portal, true)
	return slices.DeleteFunc(links, func(nqn string) bool {
		_, isOurs := e.cfg.Naming.ParseSubsystem(nqn)
		return isOurs
	}), err
}
