package reassign

import (
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/destroy"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/trash"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Registry finds and reassigns the volumes of claims.
type Registry struct {
	zfs         pool.Datasets
	pools       *pool.Set
	rules       class.Rules
	publisher   *publish.Publisher
	destroyer   *destroy.Destroyer
	bin         *trash.Bin
	provisioner *provision.Provisioner
}

// New returns a Registry.
func New(z pool.Datasets, pools *pool.Set, rules class.Rules, publisher *publish.Publisher, destroyer *destroy.Destroyer, bin *trash.Bin, provisioner *provision.Provisioner) *Registry {
	return &Registry{z, pools, rules, publisher, destroyer, bin, provisioner}
}

// Order accompanies CreateVolume, DeleteVolume and ControllerPublishVolume. Hosts of other versions read it and Candidate as JSON, so the
// only allowed change is a new optional field.
type Order struct {
	// Cluster is empty if the caller's cluster is unknown.
	Cluster string `json:"cluster,omitempty"`
	// Claim is the NAMESPACE/NAME for which a volume is published, or empty if that is unknown.
	Claim string `json:"claim,omitempty"`
	// IsChecked is true if the caller has looked for earlier volumes. Replaces lists their UUIDs.
	IsChecked bool     `json:"checked,omitempty"`
	Replaces  []string `json:"replaces,omitempty"`
	// Turn becomes the turn in the volume's assignment.
	Turn int `json:"turn,omitempty"`
	// Seen has the choices and the clusters that the claim's choice replaces and continues.
	Seen record.Choice `json:"seen,omitzero"`
	// Take is nil for a new volume.
	Take *Candidate `json:"take,omitempty"`
	// IsWritten is true if Take is an unused copy that was changed on the storage host. Only that host sets the field.
	IsWritten bool `json:"-"`
}

// choice returns the claim's choice, without its number. It uses what the caller has seen, and not what the host has
// now, so that a delayed order replaces no later choice.
func (o Order) choice() record.Choice {
	c := record.Choice{Cluster: o.Cluster, IsInformed: true}.Inheriting(o.Seen).Continuing(o.Seen.Continues...)
	for _, uuid := range o.Replaces {
		c = c.Replacing(uuid, 0)
	}
	return c
}

// CheckCovers refuses a further volume if the claim has got one since the order was made.
func (o Order) CheckCovers(found []Candidate) error {
	for _, c := range found {
		if !slices.Contains(o.Replaces, c.UUID) {
			return changedError(c.Owner)
		}
	}
	return nil
}

// Candidate is an earlier volume of a claim.
type Candidate struct {
	Place      record.Place      `json:"place"`
	Volume     string            `json:"volume"`
	UUID       string            `json:"uuid"`
	Owner      volume.Owner      `json:"owner"`
	Assignment record.Assignment `json:"tenure"`
	HasRebind  bool              `json:"rebind"`
	SizeBytes  int64             `json:"sizeBytes"`
	Nodes      []string          `json:"nodes,omitempty"`
	// Time is that of the deletion or the newest sound backup, and Since that of the oldest backup.
	Time     time.Time       `json:"time,omitzero"`
	Since    time.Time       `json:"since,omitzero"`
	Restored record.Restored `json:"restored,omitzero"`
	Choice   record.Choice   `json:"choice,omitzero"`
	// Dataset is set in a pool and its trash, and Target for a backup.
	Dataset string `json:"dataset,omitempty"`
	Target  string `json:"target,omitempty"`
	Backup  Backup `json:"backup,omitzero"`
	// Saving describes the snapshot of the rebind that has given the volume its ID.
	Saving record.Saving `json:"saving,omitzero"`
}

// CandidateOf describes a live volume.
func CandidateOf(r *record.Volume) Candidate {
	restored := record.ReadRestored(r.Dataset)
	restored.Use = r.Use(time.Now())
	return Candidate{
		Place: record.InPool, Volume: r.ID.String(), UUID: r.UUID, Owner: record.ReadOwner(r.Dataset), Assignment: r.Assignment(), HasRebind: r.Policy.Rebind,
		SizeBytes: r.SizeBytes, Nodes: r.Nodes(), Restored: restored, Choice: r.Choice(), Dataset: r.Dataset.Name,
		Backup: Backup{Lacks: r.MissingFiles(), Saved: r.LastBackup(), Missed: r.MissedBackup()}, Saving: r.Saving(),
	}
}

// ID returns the parts of Volume.
func (c Candidate) ID() (id volume.ID) {
	id.Pool, id.Component, _ = strings.Cut(c.Volume, "/")
	return id
}

// IsNamed reports whether a request with this name has already got the volume.
func (c Candidate) IsNamed(name string) bool {
	return c.Place == record.InPool && c.ID().Component == volume.NameComponent(name)
}

// IsRestoredFrom reports whether the volume was made from a backup of the volume with a UUID.
func (c Candidate) IsRestoredFrom(uuid string) bool {
	return c.Restored.Backup != "" && slices.Index(c.Restored.Predecessors, uuid) == 0
}

// AssignmentFor returns the assignment that the volume has once the request with this name has got it.
func (c Candidate) AssignmentFor(cluster, name string) record.Assignment {
	t := record.Assignment{Cluster: cluster, Former: c.Assignment.Cluster, First: c.Assignment.FirstFor(cluster), From: c.Place, Time: c.Time, Turn: c.Assignment.Turn}
	isBoundByHand := c.Assignment.From == record.InBackup && c.Assignment.Turn == 0 && !c.Restored.Last.IsZero()
	isWaitingInPool := c.Place == record.InPool && c.Assignment.IsWaiting && !isBoundByHand
	if c.IsNamed(name) || isWaitingInPool {
		t.From, t.Time = c.Assignment.From, c.Assignment.Time
	}
	return t
}

// lockOf returns an operation that locks a claim's name in one pool. It waits for its locks, and so do the calls that meet it.
func lockOf(what, poolName string, o volume.Owner) op.Spec {
	return op.Spec{What: what, Keys: []string{"claim " + o.String() + " in pool " + poolName}, Detached: true, Background: true, Wait: pool.LockWait}
}

func changedError(o volume.Owner) error {
	return fault.New(fault.Aborted, "the volumes of claim %s have just changed: retry", o)
}
