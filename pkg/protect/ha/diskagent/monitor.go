package diskagent

import (
	"context"
	"fmt"
	"io/fs"
	"slices"

	"github.com/tarn-csi/tarn/pkg/protect/ha/drbd"
	"github.com/tarn-csi/tarn/pkg/protect/ha/ocf"
)

// The promotion scores of a copy. The gap between partial and complete exceeds the pool's stickiness, so that
// Pacemaker moves the pool to a host that has all its disks.
const (
	// unusable is published too, because the setup's constraint lets a missing score count as complete.
	unusable = -1
	// partial means that the host needs some disks of the other host.
	partial  = 10
	complete = 10000
)

// score rates the disks alone. Package fencepeer keeps a complete but stale copy from being promoted.
func score(r drbd.Resource) int {
	isLost := func(v drbd.Volume) bool { return v.Disk != drbd.UpToDate && v.PeerDisk != drbd.UpToDate }
	switch {
	case r.Disk() == drbd.UpToDate:
		return complete
	case r.IsPromoted(), r.IsConnected() && r.PeerDisk() != drbd.UpToDate && !slices.ContainsFunc(r, isLost):
		return partial
	}
	return unusable
}

func (a Agent) publish(ctx context.Context, score int) {
	a.warn(a.do(ctx, "crm_attribute", "--promotion", "--lifetime=reboot", "--quiet", fmt.Sprint("--update=", score)))
}

func (a Agent) monitor(ctx context.Context, r drbd.Resource) int {
	if r.IsDown() {
		return ocf.NotRunning
	}
	ctx, cancel := context.WithTimeout(ctx, a.limit/2)
	defer cancel()
	a.publish(ctx, score(r))
	a.heal(ctx, r)
	switch {
	case r.IsPromoted():
		return ocf.Promoted
	case r.IsPrimary():
		return ocf.FailedPromoted
	case slices.ContainsFunc(r, func(v drbd.Volume) bool { return v.Disk == drbd.Down }):
		return ocf.NotRunning // Pacemaker restarts all disks
	}
	return ocf.Success
}

// heal restores the replication. DRBD stops connecting for good if its address is gone for a moment
// (drbd_try_connect in drivers/block/drbd/drbd_receiver.c), or if it meets a second primary.
func (a Agent) heal(ctx context.Context, r drbd.Resource) {
	_, err := fs.Stat(a.Root, drbd.SplitBrainFile[1:])
	hasDiverged := err == nil
	for minor, v := range r {
		if v.IsStandAlone() && !hasDiverged {
			a.Log("connecting " + a.layout.Resource(minor) + " again")
			a.warn(a.drbdadm(ctx, "connect", a.layout.Resource(minor)))
		}
	}
	if hasDiverged && r.IsConnected() {
		a.warn(a.Remove(drbd.SplitBrainFile))
	}
	// DRBD calls this handler only after a resynchronization, which not every outage needs.
	if r.IsPeerCurrent() && !r.PeerIsPrimary() {
		a.warn(a.drbdadm(ctx, "unfence-peer", a.layout.Resource(0)))
	}
}
