package drbd

import (
	"fmt"
	"strings"
)

// SplitBrainFile is created by DRBD's handler when the copies have diverged.
const SplitBrainFile = "/run/tarn-split-brain"

// SplitFile has the resources of the split layout, and Layout.File only includes it. DRBD parses its
// configuration for each call of a handler, so a typo there would block a takeover.
const SplitFile = "/var/lib/tarn/drbd.res"

// Layout assigns the disks of a pool to DRBD's resources.
type Layout struct {
	Pool    string
	Volumes int
	// Joined is true if one resource has all disks, as Tarn 0.3.0 set it up. Otherwise each disk has its own.
	// The volumes of one resource can confirm their barriers out of order, which ends the connection
	// (drbd_may_finish_epoch in drivers/block/drbd/drbd_receiver.c).
	Joined bool
}

// File returns the path of the configuration.
func (l Layout) File() string { return "/etc/drbd.d/tarn-" + l.Pool + ".res" }

// IsJoined reports whether the text of File has the joined layout.
func IsJoined(text string) bool { return strings.Contains(text, "meta-disk") }

// Resource returns the name of the resource that has a disk.
func (l Layout) Resource(minor int) string {
	if l.Joined || l.Volumes == 1 {
		return l.Pool
	}
	return fmt.Sprint(l.Pool, "-", minor)
}

// Volume returns the name of a disk for drbdadm(8).
func (l Layout) Volume(minor int) string {
	if l.Joined {
		return fmt.Sprint(l.Pool, "/", minor)
	}
	return l.Resource(minor) + "/0"
}

// Groups returns the minor numbers of each resource.
func (l Layout) Groups() (groups [][]int) {
	for minor := range l.Volumes {
		if l.Joined && minor > 0 {
			groups[0] = append(groups[0], minor)
		} else {
			groups = append(groups, []int{minor})
		}
	}
	return groups
}

// Args returns the arguments of a drbdadm that reads only SplitFile. drbdadm remembers that file for the kernel's
// calls of the handlers (register_resource in user/v84/drbdadm_main.c), so a typo in another file is harmless.
func (l Layout) Args(args ...string) []string {
	if l.Joined { // its agent reads /etc/drbd.conf
		return args
	}
	return append([]string{"--config-file=" + SplitFile}, args...)
}
