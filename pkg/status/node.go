package status

import (
	"maps"
	"slices"

	"github.com/tarn-csi/tarn/pkg/directory"
)

// Node is the state of the node service.
type Node struct {
	LostSessions int
	// Locations is nil without a directory. UsedPools lists the pools with staged volumes.
	Locations directory.Locations
	UsedPools []string
}

func (n *Node) examine() (l Results) {
	if n == nil {
		return nil
	}
	causes := map[string]map[directory.Status]string{} // by pool, for all protocols
	for key, at := range n.Locations {
		if causes[key.Pool] == nil {
			causes[key.Pool] = map[directory.Status]string{}
		}
		causes[key.Pool][at.Status] = max(causes[key.Pool][at.Status], at.Reason) // independent of the map's order
	}
	for _, pool := range slices.Sorted(maps.Keys(causes)) {
		conflict, isConflict := causes[pool][directory.Conflict]
		nowhere, isNowhere := causes[pool][directory.Nowhere]
		unknown, isUnknown := causes[pool][directory.Unknown]
		l = append(l, rule("location of pool "+pool,
			when(isConflict, PoolClaimedTwice, "pool "+pool+" claimed twice", "%s", conflict),
			when(isNowhere, PoolNotServed, "pool "+pool+" not served", "%s", nowhere),
			when(isUnknown && slices.Contains(n.UsedPools, pool), PoolNotReported, "pool "+pool+" not reported", "%s", unknown)))
	}
	sessions := count(n.LostSessions, "iSCSI session")
	return append(l, rule("iscsi sessions", when(n.LostSessions > 0, SessionsLost, sessions+" lost", "%s cannot reach the storage host", sessions)))
}
