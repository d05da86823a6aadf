package status

import (
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/directory"
)

// Fleet is a router's view of its storage hosts at one time.
type Fleet struct {
	// Time is zero before the first poll.
	Time  time.Time
	Hosts []FleetHost
	Pools []FleetPool
	// IsLeader is true in the router that exports the metrics of the hosts and sends their events.
	IsLeader bool
}

// FleetHost is one storage host of a router.
type FleetHost struct {
	// Server is the address of the host's directory.
	Server, Name string
	// Err is set if the host does not answer. Summary is empty then.
	Err error
	Summary
}

// FleetPool is the location of one pool of a router.
type FleetPool struct {
	Name   string
	Status directory.Status
	// Err explains every status but directory.Located. KeyErr is set if the pool has the wrong master key.
	Err, KeyErr error
	// Unbound names the volumes that have had a placement Lease without a PersistentVolume for an hour.
	Unbound []string
}

func (f *Fleet) examine() (l Results) {
	if f == nil {
		return nil
	}
	for _, h := range f.Hosts {
		l = append(l, rule("host "+h.Server, when(h.Err != nil, HostNotAnswering, "host "+h.Name+" does not answer", "%v", h.Err)))
	}
	for _, p := range f.Pools {
		name := "pool " + p.Name
		key := rule(keySubject, when(p.KeyErr != nil, MasterKeyDiffers, name+" has another key", "%v", p.KeyErr)).unknownIf(p.Err != nil && p.KeyErr == nil)
		key.Key += " " + p.Name
		l = append(l,
			rule(name,
				when(p.Status == directory.Conflict, PoolClaimedTwice, name+" claimed twice", "%v", p.Err),
				when(p.Err != nil, PoolNotServed, name+" not served", "%v", p.Err)),
			key,
			rule("placements of "+name, when(len(p.Unbound) > 0, PlacementUnbound, count(len(p.Unbound), "volume")+" of "+name+" without a PersistentVolume",
				"no PersistentVolume exists for %s", report.JoinNames(p.Unbound))))
	}
	return l
}

func (f *Fleet) problemsOfHosts() (list []Problem) {
	if f == nil {
		return nil
	}
	for _, h := range f.Hosts {
		for _, p := range h.Problems {
			p.Summary = h.Name + ": " + p.Summary
			list = append(list, p)
		}
	}
	return list
}
