// Package drbd reads the state of the kernel's DRBD 8.4. It changes nothing.
package drbd

import (
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// The states of a disk. All but Down are DRBD's own names (drivers/block/drbd/drbd_strings.c).
const (
	UpToDate     = "UpToDate"
	Consistent   = "Consistent"
	Outdated     = "Outdated"
	Inconsistent = "Inconsistent"
	Diskless     = "Diskless"
	// Down is the state of a volume that the kernel does not have.
	Down = "Down"
)

const primary = "Primary"

// Volume is the state of one replicated disk.
type Volume struct {
	Connection     string
	Role, PeerRole string
	Disk, PeerDisk string
	// Protocol is "A", "B" or "C". It is empty while the volume does not try to connect.
	Protocol       string
	Suspended      bool
	OutOfSyncBytes int64
}

// IsPrimary reports whether this host may write to the volume.
func (v Volume) IsPrimary() bool { return v.Role == primary }

// IsStandAlone reports whether the volume has stopped trying to connect.
func (v Volume) IsStandAlone() bool { return v.Connection == "StandAlone" }

// Resource holds the volumes of the pool, in either Layout. The index of a volume is also its minor device number.
type Resource []Volume

// Devices returns the paths of a resource with the given number of volumes.
func Devices(volumes int) []string {
	var list []string
	for minor := range volumes {
		list = append(list, fmt.Sprint("/dev/drbd", minor))
	}
	return list
}

// Read returns the first volumes of the host with this root directory.
func Read(root fs.FS, volumes int) (Resource, error) {
	raw, err := fs.ReadFile(root, "proc/drbd")
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // the file is missing until the module is loaded
		return nil, err
	}
	return Parse(string(raw), volumes)
}

// volumeLines matches the two lines of a configured volume (drbd_seq_show in drivers/block/drbd/drbd_proc.c).
var volumeLines = regexp.MustCompile(`(?m)^ *(\d{1,7}): cs:(\w+) ro:(\w+)/(\w+) ds:(\w+)/(\w+) ([ABC ]) ([rs])\S*\n.* oos:(\d{1,15})$`)

// HasDevices reports whether the text of /proc/drbd shows a volume of any resource.
func HasDevices(text string) bool { return volumeLines.MatchString(text) }

// Parse is like Read, but takes the text of /proc/drbd.
func Parse(text string, volumes int) (Resource, error) {
	if text != "" && !strings.HasPrefix(text, "version: 8.4.") {
		return nil, errors.New("the loaded DRBD module is not version 8.4, which is part of Linux: remove the package drbd-dkms, and reboot")
	}
	r := slices.Repeat(Resource{{Disk: Down}}, volumes)
	for _, m := range volumeLines.FindAllStringSubmatch(text, -1) {
		minor, minorErr := strconv.Atoi(m[1])
		kib, sizeErr := strconv.ParseInt(m[9], 10, 64)
		if err := errors.Join(minorErr, sizeErr); err != nil {
			return nil, fmt.Errorf("cannot parse /proc/drbd: %w", err)
		}
		if minor < volumes {
			r[minor] = Volume{
				Connection: m[2], Role: m[3], PeerRole: m[4], Disk: m[5], PeerDisk: m[6],
				Protocol: strings.TrimSpace(m[7]), Suspended: m[8] == "s", OutOfSyncBytes: kib << 10,
			}
		}
	}
	return r, nil
}

// IsPrimary reports whether this host may write to any volume.
func (r Resource) IsPrimary() bool { return slices.ContainsFunc(r, Volume.IsPrimary) }

// IsPromoted reports whether this host may write to all volumes.
func (r Resource) IsPromoted() bool {
	return !slices.ContainsFunc(r, func(v Volume) bool { return !v.IsPrimary() })
}

// IsDown reports whether the kernel has none of the volumes.
func (r Resource) IsDown() bool {
	return !slices.ContainsFunc(r, func(v Volume) bool { return v.Disk != Down })
}

// PeerIsPrimary reports whether the other host is connected and may write.
func (r Resource) PeerIsPrimary() bool {
	return slices.ContainsFunc(r, func(v Volume) bool { return v.PeerRole == primary })
}

// IsConnected reports whether all volumes have reached the other host. They may still be synchronizing.
func (r Resource) IsConnected() bool {
	return !slices.ContainsFunc(r, func(v Volume) bool { return v.PeerRole != primary && v.PeerRole != "Secondary" })
}

// IsStandAlone reports whether DRBD has stopped trying to connect, as it does after a split brain.
func (r Resource) IsStandAlone() bool { return slices.ContainsFunc(r, Volume.IsStandAlone) }

// IsSuspended reports whether DRBD holds back I/O.
func (r Resource) IsSuspended() bool {
	return slices.ContainsFunc(r, func(v Volume) bool { return v.Suspended })
}

// Disk returns UpToDate if all disks of this host have that state, and otherwise the first other state.
func (r Resource) Disk() string { return r.firstStale(func(v Volume) string { return v.Disk }) }

// PeerDisk is like Disk for the other host.
func (r Resource) PeerDisk() string { return r.firstStale(func(v Volume) string { return v.PeerDisk }) }

func (r Resource) firstStale(disk func(Volume) string) string {
	for _, v := range r {
		if state := disk(v); state != UpToDate {
			return state
		}
	}
	return UpToDate
}

// IsRedundant reports whether both hosts are connected and have all data.
func (r Resource) IsRedundant() bool {
	return r.IsConnected() && r.Disk() == UpToDate && r.PeerDisk() == UpToDate
}

// IsPeerCurrent is like IsRedundant, but also true for a primary that has lost a disk of its own.
func (r Resource) IsPeerCurrent() bool {
	writesToPeer := r.IsPromoted() && r.IsConnected() && r.PeerDisk() == UpToDate
	return r.IsRedundant() || writesToPeer
}

// OutOfSyncBytes returns the amount of data that differs between the hosts.
func (r Resource) OutOfSyncBytes() (sum int64) {
	for _, v := range r {
		sum += v.OutOfSyncBytes
	}
	return sum
}
