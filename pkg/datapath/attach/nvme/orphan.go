package nvme

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"github.com/tarn-csi/tarn/pkg/datapath/attach"
)

func deviceNumber[N int | uint32](major, minor N) string { return fmt.Sprintf("%d:%d", major, minor) }

// TargetOfDevice implements attach.DiskAttacher. It recognizes this node's guards, even after the loss
// of their disks, and the devices that are stacked on one guard.
func (a *Attacher) TargetOfDevice(major, minor int) (attach.Target, bool) {
	for dir := filepath.Join(a.host.Sys, "dev/block", deviceNumber(major, minor)); ; {
		name, err := attribute(dir, "dm/name")
		if t, ok := a.cfg.Names.targetOfGuard(name); ok || err != nil {
			return t, ok
		}
		below, err := listDir(filepath.Join(dir, "slaves"))
		if err != nil || len(below) != 1 {
			return attach.Target{}, false
		}
		dir = a.blockDir(below[0])
	}
}

// Attachments implements attach.DiskAttacher. The controllers of a disk count as one session, which is
// lost while none of them works.
func (a *Attacher) Attachments(context.Context) (list []attach.Attachment, err error) {
	targets, err := a.attachedTargets()
	for _, nqn := range slices.Sorted(maps.Keys(targets)) {
		at := attach.Attachment{Target: targets[nqn]}
		all, err := a.controllers(at.Target.NQN)
		if err != nil {
			return nil, err
		}
		if working := all.where(controller.works); len(working) > 0 {
			at.Sessions, at.Server = 1, working[0].portal.Addr().String()
		} else if len(all) > 0 {
			at.Sessions, at.Lost, at.Server = 1, 1, all[0].portal.Addr().String()
		}
		list = append(list, at)
	}
	return list, err
}

// attachedTargets returns the targets that have a guard or a subsystem on this node, by NQN.
func (a *Attacher) attachedTargets() (map[string]attach.Target, error) {
	guards, err := a.mapper.List()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	found := map[string]attach.Target{}
	for _, name := range guards {
		if t, ok := a.cfg.Names.targetOfGuard(name); ok {
			found[t.NQN] = t
		}
	}
	subsystems, err := a.subsystems()
	for nqn := range subsystems {
		s, isOurs := a.cfg.Names.Scheme.ParseSubsystem(nqn)
		t := a.cfg.Names.Target(s.UUID, s.Publication)
		if _, hasGuard := found[nqn]; !isOurs || t.NQN != nqn || hasGuard {
			continue
		}
		// A subsystem outlives its controllers while udev has the disk open.
		if all, err := a.controllers(nqn); err != nil {
			return nil, err
		} else if len(all) > 0 {
			found[nqn] = t
		}
	}
	return found, err
}

// DetachOrphan implements attach.DiskAttacher.
func (a *Attacher) DetachOrphan(ctx context.Context, t attach.Target) (removed []string, err error) {
	before, err := a.attachment(t)
	if err != nil {
		return nil, err
	}
	if err := a.checkUnused(ctx, before); err != nil {
		return nil, err
	}
	failure := a.Detach(ctx, t)
	after, err := a.attachment(t)
	if err != nil {
		return nil, errors.Join(failure, err)
	}
	return slices.DeleteFunc(before.parts(), func(part string) bool { return slices.Contains(after.parts(), part) }), failure
}

func (at attachment) parts() (list []string) {
	if at.guard.Name != "" {
		list = append(list, "device "+at.guardDevice())
	}
	for _, c := range at.controllers {
		list = append(list, "controller "+c.name)
	}
	return list
}
