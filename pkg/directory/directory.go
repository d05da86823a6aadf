package directory

import (
	"slices"
	"time"
)

// Key identifies a pool and a protocol over which the pool is served.
type Key struct {
	Pool string `json:"pool"`
	// Protocol is "nfs" or "iscsi".
	Protocol string `json:"protocol"`
}

// Name returns the name of the key's xDS resources, such as "tank.nfs".
func (k Key) Name() string { return k.Pool + "." + k.Protocol }

// State is the condition of a pool on one host.
type State string

// The states of a pool.
const (
	Online    State = "online"
	Degraded  State = "degraded"
	Suspended State = "suspended"
	Faulted   State = "faulted"
	Exported  State = "exported"
	Draining  State = "draining"
	// Restoring means that the pool is imported, but its exports are not in place yet.
	Restoring State = "restoring"
)

// Healthy reports whether a pool in this state serves data.
func (s State) Healthy() bool { return s == Online || s == Degraded }

// Report describes a pool on one storage host. The host publishes one Report per protocol.
type Report struct {
	Key
	State State `json:"state"`
	// Addresses lists the host's portals or NFS addresses as host:port, with
	// the preferred address first. A healthy pool has at least one.
	Addresses []string `json:"addresses,omitempty"`
	// GUID is the pool's GUID. It is empty if the host does not know the GUID.
	GUID string `json:"guid,omitempty"`
	// Import changes whenever the host imports the pool. It shows that a new GUID is the result of
	// `zpool reguid`. It is empty if the pool is absent.
	Import string `json:"import,omitempty"`
	// Replaces lists earlier imports of this ZFS pool on other hosts, as results of ImportName.
	Replaces []string `json:"replaces,omitempty"`
	// HasFailover is true if only Pacemaker may import the pool.
	HasFailover bool `json:"failover,omitempty"`
	Lineage
	// Successor is the GUID of the pool to which a migration has handed this pool over.
	Successor string `json:"successor,omitempty"`
	// IsLeaving makes the nodes reject the report if a staged volume could not follow the pool.
	IsLeaving bool `json:"leaving,omitempty"`
	// Host is the name of the storage host.
	Host string `json:"host"`
	// HostID is the ZFS hostid, which must differ between the hosts of the pool. It can be empty.
	HostID string `json:"hostId,omitempty"`
	// RouterPort is where the host accepts the calls of routers, or zero.
	RouterPort uint16 `json:"routerPort,omitempty"`
	// Identity holds the settings that must be equal on all hosts of the pool.
	// Every subscriber can read the values, so they must not be secret.
	Identity map[string]string `json:"identity,omitempty"`
}

// Lineage is the history of a pool that has been copied between hosts.
type Lineage struct {
	// Generation counts the promotions. Term counts the promotions and the migrations.
	Generation uint64 `json:"generation,omitempty"`
	Term       uint64 `json:"term,omitempty"`
	// GUIDs lists the ZFS pools that have been active.
	GUIDs []string `json:"guids,omitempty"`
}

// Supersedes reports whether the lineage has a later generation of the pool in r.
func (l Lineage) Supersedes(r Report) bool {
	return l.Generation > r.Generation && slices.Contains(l.GUIDs, r.GUID)
}

// RouterPrefix starts the name under which a router subscribes. The name of a node has no slash.
const RouterPrefix = "router/"

// Subscriber describes one open stream of a directory server.
type Subscriber struct {
	// Node is the node ID that the client sent.
	Node    string `json:"node"`
	Address string `json:"address"`
	// Protocol is the API version and variant, such as "v3 delta".
	Protocol  string    `json:"protocol"`
	Connected time.Time `json:"connected"`
	LastACK   time.Time `json:"lastAck,omitzero"`
	LastNACK  time.Time `json:"lastNack,omitzero"`
	// Error is the message of the last NACK. A later ACK for the same resource type clears it.
	Error string `json:"error,omitempty"`
	// Pending lists the pools whose current state the subscriber has not acknowledged.
	Pending []string `json:"pending,omitempty"`
	// Ignored lists the server's pools that the subscription does not cover.
	Ignored []string `json:"ignored,omitempty"`
}

// Answer holds the current reports and subscribers of one directory server.
type Answer struct {
	// Server is the address of the directory server.
	Server      string       `json:"server"`
	Reports     []Report     `json:"reports"`
	Subscribers []Subscriber `json:"subscribers"`
	// Fitness is nil unless the host is highly available.
	Fitness *Fitness `json:"fitness,omitempty"`
	// VisibleZpools is the result of that function on the host.
	VisibleZpools []string `json:"visibleZpools,omitempty"`
	// KnowsPublicationIDs is true if the host exports each publication under its own ID. Version 0.6.0 omits it.
	KnowsPublicationIDs bool `json:"knowsPublicationIDs,omitempty"`
	// Err is the reason why the server does not answer, or nil.
	Err error `json:"-"`
}

// Fitness is a host's report on whether it could serve its highly available pool.
type Fitness struct {
	// Obstacle is the reason why the host could not, or "".
	Obstacle string `json:"obstacle,omitempty"`
	// Warnings block nothing. Each names its remedy.
	Warnings []string `json:"warnings,omitempty"`
	// SectorBytes has the logical sector size of each replicated disk, or 0 if it is unknown.
	SectorBytes []int `json:"sectorBytes,omitempty"`
	// BackupTargets names the configured targets.
	BackupTargets []string `json:"backupTargets,omitempty"`
	// BackupInstallations has the installation of each target that has one.
	BackupInstallations map[string]string `json:"backupInstallations,omitempty"`
}
