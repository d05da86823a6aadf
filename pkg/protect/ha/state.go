package ha

import (
	"fmt"
	"io/fs"

	"github.com/tarn-csi/tarn/pkg/base/lock"
	"github.com/tarn-csi/tarn/pkg/protect/ha/drbd"
	"github.com/tarn-csi/tarn/pkg/status"
)

// ArrivalLock is held while the resource agent imports the pool and starts the NFS server. The daemon
// announces NFS only after its release, because the agent may have to start the server twice.
const ArrivalLock = lock.HostDir + "/ha-arrival.lock"

// HasPool reports whether the host with this root directory has imported a pool. It cannot block.
func HasPool(root fs.FS, pool string) bool {
	_, err := fs.Stat(root, "proc/spl/kstat/zfs/"+pool+"/state")
	return err == nil
}

// State reads the state on the named host. It runs no command and cannot block.
func (c *Cluster) State(root fs.FS, host string) (status.Failover, error) {
	self, peer, err := c.Pair(host)
	if err != nil {
		return status.Failover{}, err
	}
	s := status.Failover{Pool: c.Pool, Host: self.Name}
	if HasPool(root, c.Pool) {
		s.Active = self.Name
	}
	if c.SharedDisks {
		return s, nil
	}
	r, err := drbd.Read(root, c.Volumes())
	if err != nil {
		return status.Failover{}, err
	}
	if r.PeerIsPrimary() {
		s.Active = peer.Name
	}
	// A secondary keeps the state UpToDate when it loses its connection, although the primary writes on.
	informed := r.IsConnected() || r.IsPrimary()
	s.Copies = []status.Copy{
		describeCopy(self.Name, r.Disk(), informed, r),
		describeCopy(peer.Name, r.PeerDisk(), informed, r),
	}
	switch {
	case r.IsSuspended():
		s.Waiting = fmt.Sprintf("the replication to %[1]s has stopped, so I/O waits until Pacemaker has fenced %[1]s or marked its copy as stale", peer.Name)
	case !informed && r.Disk() != drbd.Down:
		s.Waiting = fmt.Sprintf("the copy on %s may lack writes, and %s is not connected", self.Name, peer.Name)
	}
	return s, nil
}

func describeCopy(host, disk string, informed bool, r drbd.Resource) status.Copy {
	c := status.Copy{Host: host}
	switch {
	case disk == drbd.UpToDate && informed:
		c.Current, c.Text = true, "current"
	case disk == drbd.UpToDate || disk == drbd.Consistent:
		c.Text = "possibly outdated"
	case disk == drbd.Outdated:
		c.Text = "outdated"
	case disk == drbd.Inconsistent && r.IsConnected():
		c.Text = fmt.Sprintf("synchronizing, %d MiB left", (r.OutOfSyncBytes()+1<<20-1)>>20)
	case disk == drbd.Inconsistent:
		c.Text = "incomplete"
	case disk == drbd.Diskless:
		c.Text = "disk failed"
	case disk == drbd.Down:
		c.Text = "DRBD is stopped"
	default:
		c.Text = "unknown"
	}
	return c
}
