package risk

import (
	"slices"
	"sync/atomic"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
)

// Sharing finds the pools whose disks another host reaches too. It is safe for concurrent use.
type Sharing struct {
	// Host is the name of this host in its directory.
	Host string
	// Cluster returns nil without high availability.
	Cluster func() (*ha.Cluster, error)
	// GUID returns the GUID of a pool that this host serves, or "".
	GUID func(pool string) string

	answers atomic.Pointer[[]directory.Answer]
}

// Update stores the answers of the hosts' directories.
func (s *Sharing) Update(answers []directory.Answer) { s.answers.Store(&answers) }

// IsShared implements Finder.IsShared. The settings do not show whether two hosts have common disks or their own copies, so
// the other host must see a disk of the pool. A pair with DRBD does not count, because DRBD refuses a second writer.
func (s *Sharing) IsShared(pool record.Layout) (bool, error) {
	switch cluster, err := s.Cluster(); {
	case cluster != nil && cluster.Pool == zfs.PoolOf(pool.Parent):
		return cluster.SharedDisks, nil
	case cluster == nil && err != nil:
		return false, err
	}
	isOfOtherHost := func(r directory.Report) bool { return r.Pool == pool.Name && r.Host != s.Host }
	answers, guid := s.answers.Load(), s.GUID(pool.Name)
	return answers != nil && slices.ContainsFunc(*answers, func(a directory.Answer) bool {
		return slices.Contains(a.VisibleZpools, guid) && slices.ContainsFunc(a.Reports, isOfOtherHost)
	}), nil
}
