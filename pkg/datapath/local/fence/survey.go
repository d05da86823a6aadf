package fence

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/local/grant"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/linux/procs"
)

// survey holds the devices and mounts of one volume.
type survey struct {
	grant.Grant
	processes processReader
	// table is the mount table of this process, and hostTable that of PID 1.
	table, hostTable []mount.Info
	// home is the place of the storage host's own mount of a filesystem. Its users are not pods.
	home mount.Place
	// binds has the bind mounts of home that the storage host has, and bindPlaces their places. Their users are not pods either.
	binds      []mount.Info
	bindPlaces map[mount.Place]bool
	// devices has the number of the filesystem, or those of the zvol and of all devices on top of it. The values are
	// the kernel's names of block devices.
	devices procs.Devices
	// zvol is the path of the device, or "". loops lists the loop devices that it backs.
	zvol  string
	loops []string
	// pods has the UIDs in the paths at which a raw device is published.
	pods []string
}

// newSurvey returns a survey together with an error if only loop devices may be missing from it.
func (f Fence) newSurvey(ctx context.Context, g grant.Grant) (*survey, error) {
	stored, _, err := f.Grants.Get(g.VolumeID)
	s := &survey{Grant: g, processes: cmp.Or[processReader](f.processes, procs.Host), devices: procs.Devices{}, pods: strings.Fields(stored.Pods)}
	if err := errors.Join(err, s.readTables()); err != nil {
		return nil, err
	}
	if g.IsDisk() {
		if err := s.addZvol(ctx); err != nil {
			return nil, fault.New(fault.Unavailable, "cannot find the device of volume %s: %w", g.VolumeID, err)
		}
	}
	for _, m := range slices.Concat(s.table, s.hostTable) {
		if s.isDataset(m) {
			s.devices[deviceOf(m)] = ""
		} else if s.isDeviceBind(m) {
			s.pods = append(s.pods, filepath.Base(m.Target))
		}
	}
	return s, s.addLoops()
}

func (s *survey) readTables() (err error) {
	if s.table, s.hostTable, err = s.processes.HostMounts(); err != nil || s.IsDisk() {
		return err
	}
	if s.home == (mount.Place{}) {
		s.home = mount.PlaceAt(s.table, s.Mountpoint)
	}
	s.findBinds()
	return nil
}

// findBinds finds the peers and slaves of the storage host's own mount. The mount of a pod is never one, as package localmount explains.
func (s *survey) findBinds() {
	s.binds, s.bindPlaces = nil, map[mount.Place]bool{}
	for _, table := range [][]mount.Info{s.table, s.hostTable} {
		mounts := slices.DeleteFunc(slices.Clone(table), func(m mount.Info) bool { return !s.isDataset(m) })
		for _, m := range mounts {
			isBind := slices.ContainsFunc(mounts, func(own mount.Info) bool { return m.Follows(own) && s.isHome(table, own) })
			place := mount.PlaceOf(table, m)
			isNewPlace := place != (mount.Place{}) && !s.bindPlaces[place]
			if isBind && isNewPlace && !s.isHome(table, m) {
				s.binds, s.bindPlaces[place] = append(s.binds, m), true
			}
		}
	}
}

func deviceOf(m mount.Info) uint64 { return unix.Mkdev(uint32(m.Major), uint32(m.Minor)) }

func (s *survey) has(device uint64) bool {
	_, found := s.devices[device]
	return found
}

func (s *survey) isDataset(m mount.Info) bool { return m.FSType == "zfs" && m.Source == s.Dataset }

func (s *survey) isDeviceBind(m mount.Info) bool {
	return m.FSType == "devtmpfs" && "/dev"+m.Root == s.zvol
}

func (s *survey) isOfVolume(m mount.Info) bool {
	return s.isDataset(m) || s.isDeviceBind(m) || s.has(deviceOf(m))
}

// isHome reports whether a mount of the volume is the storage host's own, or a copy of that. An import that
// races with the daemon can stack two of them.
func (s *survey) isHome(table []mount.Info, m mount.Info) bool {
	return !s.IsDisk() && slices.ContainsFunc(table, func(below mount.Info) bool {
		// The place differs if the host has unmounted the parent dataset since the copy was made.
		isParent := below.ID == m.ParentID && below.FSType == "zfs" && below.Source == filepath.Dir(s.Dataset)
		isInParent := isParent && m.Target == filepath.Join(below.Target, filepath.Base(s.Dataset))
		isAtHome := below.Target == m.Target && mount.PlaceOf(table, below) == s.home
		return isInParent || isAtHome
	})
}

// isHosts is like isHome, but also accepts the storage host's bind mounts of that mount, and their copies.
func (s *survey) isHosts(table []mount.Info, m mount.Info) bool {
	return s.isHome(table, m) || s.bindPlaces[mount.PlaceOf(table, m)]
}

// podMounts returns the volume's mounts in a table, except for the storage host's own.
func (s *survey) podMounts(table []mount.Info) (list []mount.Info) {
	for _, m := range table {
		if s.isOfVolume(m) && !s.isHosts(table, m) {
			list = append(list, m)
		}
	}
	return list
}

// leftovers returns the mounts that the node service and the kubelet have made.
func (s *survey) leftovers() []mount.Info {
	if list := s.podMounts(s.table); len(list) > 0 {
		return list
	}
	return s.podMounts(s.hostTable)
}

// isPlaceOnHost reports whether the host has a mount of the volume at a place.
func (s *survey) isPlaceOnHost(place mount.Place) bool {
	for _, table := range [][]mount.Info{s.table, s.hostTable} {
		if slices.ContainsFunc(s.podMounts(table), func(m mount.Info) bool { return mount.PlaceOf(table, m) == place }) {
			return true
		}
	}
	return false
}
