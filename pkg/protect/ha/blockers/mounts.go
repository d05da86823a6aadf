package blockers

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/mount"
)

// blockingMount is a mount that blocks the export. A foreign mount has its data outside the pool.
type blockingMount struct {
	mount.Info
	foreign bool
}

func (m blockingMount) blocker() Blocker { return Blocker{Name: m.Source, Path: m.Target} }

// blockingMounts returns the mounts of and on the pool, except for the regular mount of each
// dataset. Children precede their parents.
func (s *scan) blockingMounts() (found []blockingMount, err error) {
	children := map[int][]mount.Info{}
	listed := map[int]bool{}
	regular := map[uint64]int{}
	for _, m := range slices.Backward(s.table) {
		listed[m.ID] = true
		if m.ParentID != m.ID {
			children[m.ParentID] = append(children[m.ParentID], m)
		}
		manualSnapshot := strings.Contains(m.Source, "@") && !strings.Contains(m.Target, "/.zfs/snapshot/")
		if m.FSType == "zfs" && m.Root == "/" && !manualSnapshot {
			regular[deviceOf(m)] = m.ID // The oldest mount wins.
		}
	}
	var visit func(m mount.Info, onPool, onBlocking bool)
	visit = func(m mount.Info, onPool, onBlocking bool) {
		inPool, lookupErr := s.isPoolMount(m)
		err = errors.Join(err, lookupErr)
		isForeignOnPool := onPool && !inPool
		isExtra := inPool && regular[deviceOf(m)] != m.ID
		blocks := onBlocking || isForeignOnPool || isExtra
		for _, child := range children[m.ID] {
			visit(child, inPool, blocks)
		}
		if blocks {
			found = append(found, blockingMount{m, !inPool && lookupErr == nil})
		}
	}
	for _, m := range s.table {
		if !listed[m.ParentID] || m.ParentID == m.ID {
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
			busy[m.ParentID] = true
			continue
		}
		blocker, unmountErr := bounded(s.timeout, func() (Blocker, error) { return m.blocker(), s.remove(m, mounts) })
		if unmountErr == nil {
			unmounted = append(unmounted, blocker)
			continue
		}
		busy[m.ParentID] = true
		err = errors.Join(err, fmt.Errorf("cannot unmount %s: %w", m.Target, unmountErr))
		if errors.Is(unmountErr, errTimeout) {
			break
		}
	}
	return unmounted, err
}

func (s *scan) remove(m blockingMount, all []blockingMount) error {
	// An earlier unmount may have propagated to m.
	table, err := s.readTable()
	isMounted := slices.ContainsFunc(table, func(i mount.Info) bool { return i.ID == m.ID && deviceOf(i) == deviceOf(m.Info) })
	if err != nil || !isMounted {
		return err
	}
	if id, err := s.mountID(m.Target); err != nil {
		return err
	} else if id != m.ID {
		return errors.New("another mount covers it")
	}
	// After `mount --rbind /dev /tank/dev`, unmounting /tank/dev/pts would propagate to /dev/pts.
	for _, parent := range all {
		if parent.ID == m.ParentID && parent.foreign && hasPeer(parent.Info, table) {
			if err := s.makePrivate(parent.Target); err != nil {
				return err
			}
		}
	}
	return s.unmount(m.Target, m.foreign)
}

// hasPeer reports whether m shares its mount events with another mount of the table.
func hasPeer(m mount.Info, table []mount.Info) bool {
	isPeer := func(other mount.Info) bool { return other.ID != m.ID && other.PeerGroup == m.PeerGroup }
	return m.PeerGroup != 0 && slices.ContainsFunc(table, isPeer)
}
