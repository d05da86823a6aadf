package record

import (
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Identity separates the sessions and file handles of a publication from those of all earlier ones. It is chosen once
// for each publication. With the zero value, the node has the same identity in each publication.
type Identity struct {
	ID volume.PublicationID `json:"id,omitempty"`
	// HandlesOf is the publication from which the NFS file handles derive. It equals ID, unless the node shares an
	// address with another node of the volume. The NFS server cannot distinguish such nodes.
	HandlesOf volume.PublicationID `json:"handlesOf,omitempty"`
}

// LastPublication returns the highest ID that the volume has had, or zero.
func (r *Volume) LastPublication() volume.PublicationID {
	last := r.storedLastPublication()
	for _, p := range r.Publications {
		last = max(last, p.ID)
	}
	return last
}

func (r *Volume) storedLastPublication() volume.PublicationID {
	text, _ := r.Dataset.Own(volume.PropLastPublication)
	id, _ := volume.ParsePublicationID(text) // the clock replaces a missing or damaged value
	return id
}

// LastPublicationSettings returns the property that keeps an ID from being issued again, or nil if it is stored.
func (r *Volume) LastPublicationSettings(id volume.PublicationID) []zfs.Setting {
	if id <= r.storedLastPublication() {
		return nil
	}
	return []zfs.Setting{{Name: volume.PropLastPublication, Value: id.String()}}
}

// NextIdentity returns the identity of a new publication to a node.
func (r *Volume) NextIdentity(node volume.NodeID, now time.Time) Identity {
	id := r.LastPublication().Next(now)
	if r.Params.Kind() != volume.Filesystem {
		return Identity{ID: id}
	}
	for _, name := range r.NetworkNodes() {
		other, _ := volume.ParseNodeID(r.Publications[name].NodeID) // an invalid ID has no addresses
		for _, address := range other.Addresses {
			if slices.Contains(node.Addresses, address) {
				return Identity{ID: id, HandlesOf: r.Publications[name].HandlesOf}
			}
		}
	}
	return Identity{ID: id, HandlesOf: id}
}

// FilesystemIDFor returns the ID in the NFS file handles of a publication, or "" if ZFS provides that ID.
func (r *Volume) FilesystemIDFor(p Publication) string {
	if p.HandlesOf == 0 {
		return r.FilesystemID
	}
	return deriveID(r.ExportID, "publication "+p.HandlesOf.String())
}

// HasEnded reports whether the properties prove that a node's publication has ended. An outdated copy of the volume
// proves nothing about a later publication, because its last ID is lower.
func (r *Volume) HasEnded(node string, id volume.PublicationID) bool {
	if r.Err != nil || id > r.LastPublication() {
		return false
	}
	current, isPublished := r.Publications[node]
	return !isPublished || current.ID != id
}
