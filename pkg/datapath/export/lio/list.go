package lio

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// List implements export.Exporter. The result is sorted by UUID. A backstore without a
// target is listed as incomplete. List takes no lock, so an export that is being changed may
// also appear incomplete.
func (e *Exporter) List(ctx context.Context) ([]export.Status, error) {
	list, _, err := e.Survey(ctx)
	return list, err
}

// Survey implements export.Surveyor.
func (e *Exporter) Survey(ctx context.Context) ([]export.Status, export.Exporter, error) {
	t := e.tree(ctx)
	uuids, err := e.listUUIDs(t)
	if err != nil {
		return nil, nil, err
	}
	withSurvey := *e
	withSurvey.surveyed = make(map[string]state, len(uuids))
	list := make([]export.Status, 0, len(uuids))
	for _, uuid := range uuids {
		n := e.pathsFor(uuid)
		s, err := t.state(n)
		if err != nil {
			return nil, nil, err
		}
		list, withSurvey.surveyed[uuid] = append(list, e.status(ctx, n, s)), s
	}
	return list, &withSurvey, nil
}

// listUUIDs returns the sorted UUIDs of the volumes that have a target or a backstore.
func (e *Exporter) listUUIDs(t tree) ([]string, error) {
	mark := newInstanceTag(e.naming)
	uuids := map[string]bool{}
	targets, err := t.List(fabricDir, configfs.Directory, "")
	if err != nil {
		return nil, err
	}
	for _, d := range targets {
		if uuid, ok := e.naming.UUID(d.Name); ok {
			uuids[uuid] = true
		}
	}
	backstores, err := t.List(mark.hba(), configfs.Directory, mark.prefix())
	if err != nil {
		return nil, err
	}
	for _, d := range backstores {
		if uuid, ok := mark.backstoreUUID(d.Name); ok {
			uuids[uuid] = true
		}
	}
	return slices.Sorted(maps.Keys(uuids)), nil
}

// Status implements export.Exporter. It takes no lock.
func (e *Exporter) Status(ctx context.Context, uuid string) (export.Status, bool, error) {
	n := e.pathsFor(uuid)
	s, err := e.tree(ctx).state(n)
	if err != nil {
		return export.Status{}, false, err
	}
	return e.status(ctx, n, s), s.exists || s.backstore.exists, nil
}

func (e *Exporter) status(ctx context.Context, n targetPaths, s state) export.Status {
	return export.Status{
		UUID: n.uuid, Complete: len(s.defects(n)) == 0, Clients: s.clients(),
		Source: s.backstore.udevPath, ActualSource: e.otherZvol(ctx, n.uuid, s.backstore),
	}
}

// clients returns the sorted names of the initiators that have access to the LUN.
func (s state) clients() []string {
	var list []string
	for _, a := range s.acls {
		if a.protect != "" {
			list = append(list, a.initiator)
		}
	}
	slices.Sort(list)
	return list
}

// Sessions returns the sorted names of the initiators that are logged in to the volume. The
// result is empty if the volume is not exported.
func (e *Exporter) Sessions(ctx context.Context, uuid string) ([]string, error) {
	if !volume.ValidUUID(uuid) {
		return nil, fault.New(fault.Invalid, "%q is not a valid volume UUID", volume.Printable(uuid))
	}
	n := e.pathsFor(uuid)
	t := e.tree(ctx)
	acls, err := t.List(path.Join(n.tpg, "acls"), configfs.Directory, "")
	if err != nil {
		return nil, err
	}
	var list []string
	for _, a := range acls {
		info, err := t.Read(path.Join(n.acl(a.Name), "info"))
		if err != nil {
			return nil, err
		}
		// The info attribute starts with this prefix only while the initiator is logged in
		// (lio_target_nacl_info_show in drivers/target/iscsi/iscsi_target_configfs.c).
		if strings.HasPrefix(info, "InitiatorName: ") {
			list = append(list, a.Name)
		}
	}
	slices.Sort(list)
	return list, nil
}

// ListForeign returns the name and device of each target that this driver instance does not
// manage. It takes no lock.
func (e *Exporter) ListForeign(ctx context.Context) ([]export.Foreign, error) {
	t := e.tree(ctx)
	targets, err := t.List(fabricDir, configfs.Directory, "")
	if err != nil {
		return nil, err
	}
	var list []export.Foreign
	for _, d := range targets {
		if _, ours := e.naming.UUID(d.Name); ours || !volume.SafeISCSIName(strings.ToLower(d.Name)) {
			continue // The name check skips discovery_auth, which is not a target.
		}
		source, err := t.deviceOf(path.Join(fabricDir, d.Name))
		if err != nil {
			return nil, err
		}
		list = append(list, export.Foreign{Name: d.Name, Source: source})
	}
	return list, nil
}

// deviceOf returns the first device that a target maps, or "".
func (t tree) deviceOf(target string) (string, error) {
	groups, err := t.List(target, configfs.Directory, "tpgt_")
	if err != nil {
		return "", err
	}
	for _, g := range groups {
		dir := path.Join(target, g.Name, "lun")
		luns, err := t.List(dir, configfs.Directory, "lun_")
		if err != nil {
			return "", err
		}
		for _, l := range luns {
			backstore, err := t.linkTarget(path.Join(dir, l.Name))
			if err != nil {
				return "", err
			}
			if backstore == "" {
				continue
			}
			device, err := t.Read(path.Join(backstore, "udev_path"))
			if err != nil || device != "" {
				return device, err
			}
		}
	}
	return "", nil
}
