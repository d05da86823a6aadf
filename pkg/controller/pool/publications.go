package pool

import (
	"maps"
	"net/netip"
	"sync"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Publications records the node addresses to which each volume is published. The driver
// checks the cache before it drops an NFS client's state, because the client might still use
// another volume.
//
// Every reconcile rebuilds the cache. Publish adds an entry before the node can mount the
// volume. The key of an entry is the identity of the export, record.Volume.ExportID.
type Publications struct {
	mu     sync.Mutex
	byUUID map[string]publishedVolume
	// fresh contains the UUIDs of the entries that were written during the current reconcile. Prune
	// must not remove these entries. fresh is nil while no reconcile is running.
	fresh map[string]bool
}

// publishedVolume is an entry of Publications.
type publishedVolume struct {
	volume     volume.ID
	uuid       string
	filesystem bool
	addresses  []netip.Addr
	nodes      []volume.NodeID
	// ids has the publication of each node, by the node's name.
	ids map[string]volume.PublicationID
}

// BeginListing must be called before the pools are listed. The listing can miss a volume that is
// published after this call, so Prune does not remove such a volume.
func (p *Publications) BeginListing() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fresh = map[string]bool{}
}

// EndListing stops tracking new entries.
func (p *Publications) EndListing() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fresh = nil
}

// Prune removes the entries of volumes that no longer exist in their pool, and returns their
// UUIDs. Delete refuses to delete a published volume, so someone must have destroyed or
// renamed these volumes by hand.
func (p *Publications) Prune(listed func(volume.ID) bool) map[string]bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	gone := map[string]bool{}
	for uuid, u := range p.byUUID {
		if !listed(u.volume) && !p.fresh[uuid] {
			delete(p.byUUID, uuid)
			gone[u.uuid] = true
		}
	}
	return gone
}

// Drop removes the entry of an export that was removed, if the entry belongs to the given volume.
func (p *Publications) Drop(uuid string, id volume.ID) { p.set(uuid, publishedVolume{volume: id}) }

func (p *Publications) set(uuid string, u publishedVolume) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byUUID == nil {
		p.byUUID = map[string]publishedVolume{}
	}
	if len(u.addresses) == 0 {
		if p.byUUID[uuid].volume == u.volume {
			delete(p.byUUID, uuid)
		}
		return
	}
	p.byUUID[uuid] = u
	if p.fresh != nil {
		p.fresh[uuid] = true
	}
}

// Forget removes the entries of a pool.
func (p *Publications) Forget(pool string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.byUUID, func(_ string, v publishedVolume) bool { return v.volume.Pool == pool })
}

// FilesystemClients returns the addresses of all nodes to which a filesystem is published.
func (p *Publications) FilesystemClients() []netip.Addr {
	p.mu.Lock()
	defer p.mu.Unlock()
	seen := map[netip.Addr]bool{}
	var list []netip.Addr
	for _, u := range p.byUUID {
		if !u.filesystem {
			continue
		}
		for _, a := range u.addresses {
			if !seen[a] {
				seen[a] = true
				list = append(list, a)
			}
		}
	}
	return list
}

// To returns the publications of the nodes whose names match.
func (p *Publications) To(matches func(node string) bool) map[volume.ID][]volume.NodeID {
	p.mu.Lock()
	defer p.mu.Unlock()
	found := map[volume.ID][]volume.NodeID{}
	for _, u := range p.byUUID {
		for _, node := range u.nodes {
			if matches(node.Name) {
				found[u.volume] = append(found[u.volume], node)
			}
		}
	}
	return found
}

// VolumeWith returns the ID of the published volume that has the given UUID.
func (p *Publications) VolumeWith(uuid string) (volume.ID, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	u, found := p.byUUID[uuid]
	return u.volume, found
}

// UUID returns the UUID under which a volume is published.
func (p *Publications) UUID(id volume.ID) (string, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for uuid, u := range p.byUUID {
		if u.volume == id {
			return uuid, true
		}
	}
	return "", false
}

// Has reports whether a volume has a publication.
func (p *Publications) Has(uuid string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.byUUID[uuid].addresses) > 0
}

// Continues reports whether an access belongs to a current publication.
func (p *Publications) Continues(a volume.Access) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	id, isPublished := p.byUUID[a.Serial].ids[a.Node]
	return isPublished && id == a.Publication
}

// Update stores the publications of a volume.
func (p *Publications) Update(r *record.Volume) {
	u := publishedVolume{volume: r.ID, uuid: r.UUID, filesystem: r.Params.Kind() == volume.Filesystem, ids: map[string]volume.PublicationID{}}
	for name, pub := range r.Publications {
		u.ids[name] = pub.ID
		if node, err := volume.ParseNodeID(pub.NodeID); err == nil {
			u.addresses, u.nodes = append(u.addresses, node.Addresses...), append(u.nodes, node)
		}
	}
	p.set(r.ExportID, u)
}
