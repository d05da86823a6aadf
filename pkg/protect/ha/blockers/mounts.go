package blockers

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
)

// mount is a mount that blocks the export. A foreign mount has its data outside the pool.
type mount struct {
	*mountinfo.Info
	foreign bool
}

func (m mount) blocker() Blocker { return Blocker{Name: m.Source, Path: m.Mountpoint} }

// blockingMounts returns the mounts of and on the pool, except for the regular mount of each
// dataset. Children precede their parents.
func (s *scan) blockingMounts() (found []mount, err error) {
	children := map[int][]*mountinfo.Info{}
	listed := map[int]bool{}
	regular := map[uint64]int{}
	for _, m := range slices.Backward(s.table) {
		listed[m.ID] = true
		if m.Parent != m.ID {
			children[m.Parent] = append(children[m.Parent], m)
		}
		manualSnapshot := strings.Contains(m.Source, "@") && !strings.Contains(m.Mountpoint, "/.zfs/snapshot/")
		if m.FSType == "zfs" && m.Root == "/" && !manualSnapshot {
			regular[deviceOf(m)] = m.ID // The oldest mount wins.
		}
	}
	var visit func(m *mountinfo.Info, onPool, onBlocking bool)
	visit = func(m *mountinfo.Info, onPool, onBlocking bool) {
		inPool, lookupErr := s.isPoolMount(m)
		err = errors.Join(err, lookupErr)
		blocks := onBlocking || onPool && !inPool || inPool && regular[deviceOf(m)] != m.ID
		for _, child := range children[m.ID] {
			visit(child, inPool, blocks)
		}
		if blocks {
			found = append(found, mount{m, !inPool && lookupErr == nil})
		}
	}
	for _, m := range s.table {
		if !listed[m.Parent] || m.Parent == m.ID {
			visit(m, false, false)
		}
	}
	return found, err
}

func (s *scan) unmountAll() (unmounted []Blocker, err error) {
	mounts, err := s.blockingMounts()
	busy := map[int]bool{}
	for _, m := range mounts {
		if busy[m.ID] { // Detaching m would hide its busy child from the next scan.
			busy[m.Parent] = true
			continue
		}
		blocker, unmountErr := bounded(s.timeout, func() (Blocker, error) { return m.blocker(), s.remove(m, mounts) })
		if unmountErr == nil {
			unmounted = append(unmounted, blocker)
			continue
		}
		busy[m.Parent] = true
		err = errors.Join(err, fmt.Errorf("cannot unmount %s: %w", m.Mountpoint, unmountErr))
		if errors.Is(unmountErr, errTimeout) {
			break
		}
	}
	return unmounted, err
}

func (s *scan) remove(m mount, all []mount) error {
	// An earlier unmount may have propagated to m.
	table, err := s.readTable("self")
	if err != nil || !slices.ContainsFunc(table, func(i *mountinfo.Info) bool { return i.ID == m.ID && deviceOf(i) == deviceOf(m.Info) }) {
		return err
	}
	if id, err := s.mountID(m.Mountpoint); err != nil {
		return err
	} else if id != m.ID {
		return errors.New("another mount covers it")
	}
	// After `mount --rbind /dev /tank/dev`, unmounting /tank/dev/pts would propagate to /dev/pts.
	for _, parent := range all {
		if parent.ID == m.Parent && parent.foreign && hasPeer(parent.Info, table) {
			if err := s.makePrivate(parent.Mountpoint); err != nil {
				return err
			}
		}
	}
	return s.unmount(m.Mountpoint, m.foreign)
}

// hasPeer reports whether m shares its mount events with another mount of the table.
func hasPeer(m *mountinfo.Info, table []*mountinfo.Info) bool {
	group, _, _ := strings.Cut(m.Optional, " ")
	return strings.HasPrefix(group, "shared:") && slices.ContainsFunc(table, func(other *mountinfo.Info) bool {
		return other.ID != m.ID && slices.Contains(strings.Fields(other.Optional), group)
	})
}
