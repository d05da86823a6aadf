package record

import (
	"maps"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Publication is one node's access to a volume.
type Publication struct {
	// NodeID is the node's full ID, with its addresses.
	NodeID string            `json:"node"`
	Mode   volume.AccessMode `json:"mode"`
	Type   volume.AccessType `json:"type"`
	// ReadOnly is the readonly flag of the publish request. Even if it is false, Mode can forbid
	// writes; see IsReadOnly.
	ReadOnly bool `json:"readonly"`
	Way
	Identity
}

// Way records how a node reaches a volume. It is chosen once for each publication, and is zero without local access.
type Way struct {
	// Host identifies the machine and the copy of the pool that the node uses directly. It is empty for the network.
	Host string `json:"local,omitempty"`
	// WhyNetwork is the reason why a volume with local access uses the network.
	WhyNetwork string `json:"whyNetwork,omitempty"`
}

// IsLocal reports whether the node uses the volume without an export.
func (w Way) IsLocal() bool { return w.Host != "" }

// LocalNode returns the name of the node with a local publication, or "". Such a volume has no other publication.
func (r *Volume) LocalNode() string {
	for name, p := range r.Publications {
		if p.IsLocal() {
			return name
		}
	}
	return ""
}

// NetworkNodes returns the sorted names of the nodes that need an export.
func (r *Volume) NetworkNodes() []string {
	return slices.DeleteFunc(r.Nodes(), func(name string) bool { return r.Publications[name].IsLocal() })
}

// IsReadOnly reports whether the flag or the access mode prevents writes.
func (p Publication) IsReadOnly() bool { return p.ReadOnly || p.Mode.ReaderOnly() }

// Setting returns the property that stores p for the named node.
func (p Publication) Setting(node string) (zfs.Setting, error) {
	return jsonSetting(PublicationName(node), p)
}

// PublicationName returns the name of the property that stores a node's publication.
func PublicationName(node string) string { return volume.PropNode + node }

// HasPublications reports whether d has a publication, even a received one.
func HasPublications(d zfs.Dataset) bool { return len(d.OwnPropertyNames(volume.PropNode)) > 0 }

// CheckPublication returns an error if a new publication conflicts with an existing one.
func (r *Volume) CheckPublication(node string, wanted Publication) error {
	if have, ok := r.Publications[node]; ok {
		switch {
		case have.Mode != wanted.Mode:
			return fault.New(fault.Exists, "volume %s is published to %s with access mode %s, but the request has %s: unpublish it first", r.ID, node, have.Mode, wanted.Mode)
		case have.Type != wanted.Type:
			return fault.New(fault.Exists, "volume %s is published to %s with access type %s, but the request has %s: unpublish it first", r.ID, node, have.Type, wanted.Type)
		case have.ReadOnly != wanted.ReadOnly:
			return fault.New(fault.Exists, "volume %s is published to %s with readonly=%t, but the request has readonly=%t: unpublish it first", r.ID, node, have.ReadOnly, wanted.ReadOnly)
		}
	}
	for _, other := range r.Nodes() {
		if other == node {
			continue
		}
		have := r.Publications[other]
		bothShare := have.Mode.MultiNode() && wanted.Mode.MultiNode()
		isEitherLocal := have.IsLocal() || wanted.IsLocal()
		if !bothShare || isEitherLocal {
			return fault.New(fault.Precondition, "volume %s is published to node %s (%s): unpublish it there first", r.ID, other, have.Mode)
		}
		bothWrite := !wanted.IsReadOnly() && !have.IsReadOnly()
		allowsOneWriter := wanted.Mode == volume.MultiNodeSingleWriter || have.Mode == volume.MultiNodeSingleWriter
		if bothWrite && allowsOneWriter {
			return fault.New(fault.Precondition, "volume %s is published to node %s for writing (%s): publish it read-only, or unpublish it there first", r.ID, other, have.Mode)
		}
		// A disk filesystem cannot be shared while any node writes to it.
		isMountedDisk := r.Params.Kind() == volume.Disk && (wanted.Type == volume.Mount || have.Type == volume.Mount)
		hasWriter := !wanted.IsReadOnly() || !have.IsReadOnly()
		if isMountedDisk && hasWriter {
			return fault.New(fault.Precondition, "volume %s is published to node %s: nodes can share a filesystem over %s only if all of them use it read-only", r.ID, other, r.Params.Protocol)
		}
	}
	return nil
}

// Nodes returns the sorted names of the nodes that the volume is published to.
func (r *Volume) Nodes() []string { return slices.Sorted(maps.Keys(r.Publications)) }
