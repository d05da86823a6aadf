package ha

import (
	"fmt"
	"io/fs"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/lock"
	"github.com/tarn-csi/tarn/pkg/ha/drbd"
)

// ArrivalLock is held while the resource agent imports the pool and starts the NFS server. The daemon
// announces NFS only after its release, because the agent may have to start the server twice.
const ArrivalLock = lock.HostDir + "/ha-arrival.lock"

// State is what one host's kernel shows about the cluster. Its JSON fields are a stable interface.
type State struct {
	Pool string `json:"pool"`
	// Host is the host that has read the state.
	Host string `json:"host"`
	// Active is the host that has the pool. It is empty if Host cannot tell.
	Active string `json:"active"`
	// Copies has an entry for each host, starting with Host. It is empty with shared disks.
	Copies []Copy `json:"copies"`
	// Waiting is the reason why this host cannot serve I/O now, or "".
	Waiting string `json:"waiting"`
	// Upkeep is filled in only by the daemon.
	Upkeep Upkeep `json:"upkeep,omitzero"`
}

// Upkeep holds the results of the slow checks of a host.
type Upkeep struct {
	// VolatileCaches counts the disks whose write cache is not known to be off or protected.
	VolatileCaches int `json:"volatileCaches"`
	// Verified is the end of the last verification, and IsDamaged is true if it left damage. Only the active host has them.
	Verified  time.Time `json:"verified,omitzero"`
	IsDamaged bool      `json:"damaged"`
	// Warnings block nothing. Each names its remedy.
	Warnings []string `json:"warnings,omitempty"`
}

// Copy is one host's copy of the pool.
type Copy struct {
	Host string `json:"host"`
	// Current is true if the copy is known to have all acknowledged writes.
	Current bool `json:"current"`
	// Text describes the copy in a few words.
	Text string `json:"text"`
}

// CurrentCopies returns the number of copies that are known to be current.
func (s State) CurrentCopies() int {
	n := 0
	for _, c := range s.Copies {
		if c.Current {
			n++
		}
	}
	return n
}

// HasPool reports whether the host with this root directory has imported a pool. It cannot block.
func HasPool(root fs.FS, pool string) bool {
	_, err := fs.Stat(root, "proc/spl/kstat/zfs/"+pool+"/state")
	return err == nil
}

// State reads the state on the named host. It runs no command and cannot block.
func (c *Cluster) State(root fs.FS, host string) (State, error) {
	self, peer, err := c.Pair(host)
	if err != nil {
		return State{}, err
	}
	s := State{Pool: c.Pool, Host: self.Name, Copies: []Copy{}}
	if HasPool(root, c.Pool) {
		s.Active = self.Name
	}
	if c.SharedDisks {
		return s, nil
	}
	r, err := drbd.Read(root, c.Volumes())
	if err != nil {
		return State{}, err
	}
	if r.PeerIsPrimary() {
		s.Active = peer.Name
	}
	// A secondary keeps the state UpToDate when it loses its connection, although the primary writes on.
	informed := r.IsConnected() || r.IsPrimary()
	s.Copies = []Copy{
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

func describeCopy(host, disk string, informed bool, r drbd.Resource) Copy {
	c := Copy{Host: host}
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
