package status

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Node is the state of the node service.
type Node struct {
	LostSessions int
	// MissingPaths holds the portals that each working disk lacks, by volume.
	MissingPaths map[string][]string
	// Filesystems holds the conditions of the filesystems on staged disks, by volume.
	Filesystems map[string][]volume.Condition
	// Locations is nil without a directory. UsedPools lists the pools with staged volumes.
	Locations directory.Locations
	UsedPools []string
	Isolation Isolation
	// AddressChange describes an address that the node has lost since its start.
	AddressChange error
}

// IsolationSubject is the subject of the problems of Isolation.
const IsolationSubject = "pod isolation"

// Isolation lists the gaps in the isolation of a node's pods. It is zero if the isolation is disabled.
type Isolation struct {
	Err error
	// Bypass names a network plugin.
	Bypass  string
	Allowed []netip.Prefix
}

func (i Isolation) examine() Results {
	return Results{
		rule(IsolationSubject, when(i.Err != nil, IsolationFailed, "pods not isolated", "%v", i.Err)),
		rule(IsolationSubject, when(i.Bypass != "", IsolationBypassed, "pod isolation bypassed", "%s can forward the traffic of pods past the rules", i.Bypass)),
		rule(IsolationSubject, when(len(i.Allowed) > 0, IsolationHasExceptions, "pod isolation has exceptions", "isolation.allow opens all NFS volumes of this node to %v", i.Allowed)),
	}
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
	l = append(l, n.Isolation.examine()...)
	l = append(l, n.examinePaths(), rule("node address", when(n.AddressChange != nil, NodeAddressChanged, "node address changed", "%v", n.AddressChange)))
	l = append(l, n.examineFilesystems()...)
	sessions := count(n.LostSessions, "disk session")
	return append(l, rule("iscsi sessions", when(n.LostSessions > 0, SessionsLost, sessions+" lost", "%s cannot reach the storage host", sessions)))
}

func (n *Node) examinePaths() Result {
	volumes, portals := slices.Sorted(maps.Keys(n.MissingPaths)), slices.Concat(slices.Collect(maps.Values(n.MissingPaths))...)
	slices.Sort(portals)
	return rule("paths", when(len(volumes) > 0, PathsMissing, count(len(volumes), "volume")+" with a missing path",
		"no path to %s works for %s", volume.ShortList(slices.Compact(portals)), volume.ShortList(volumes)))
}

// examineFilesystems distinguishes the filesystems that refuse writes from those that have only recorded errors.
func (n *Node) examineFilesystems() Results {
	var failed, erring []string
	for id, conditions := range n.Filesystems {
		if slices.ContainsFunc(conditions, func(c volume.Condition) bool { return c.Reason != string(FilesystemErrors) }) {
			failed = append(failed, id)
		} else {
			erring = append(erring, id)
		}
	}
	return Results{
		rule("filesystems", when(len(failed) > 0, FilesystemFailed, count(len(failed), "filesystem")+" failed",
			"the filesystem has shut down or become read-only after an error on %s", nameVolumes(failed, nil))),
		rule("filesystems", when(len(erring) > 0, FilesystemErrors, count(len(erring), "filesystem")+" with errors",
			"the filesystem has recorded errors on %s", nameVolumes(erring, nil))),
	}
}
