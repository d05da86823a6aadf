package trash

import (
	"cmp"
	"slices"
	"sort"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// trashGraph describes how the tombstones of a pool depend on each other. It decides which
// volumes to evict, and runs no command.
type trashGraph struct {
	// trash has the volumes that may be evicted, in the order of eviction. guarded has the others.
	trash, guarded []trashed
	// nodes holds the tombstones that can be destroyed once their clones are gone, by dataset.
	nodes map[string]*tombstoneNode
	// origins holds each snapshot of a live volume that ends with its clones, by clone.
	origins   map[string]zfs.Dataset
	destroyed map[string]bool
}

// tombstoneNode is a tombstone that only its clones keep.
type tombstoneNode struct {
	record *record.Volume
	// entry is nil if the tombstone is not in the trash.
	entry     *trashed
	bytes     int64
	snapshots []zfs.Dataset
	clones    []string
	// origin is the tombstone from which this one was cloned, or nil.
	origin *tombstoneNode
}

// eviction is one step of a plan: a tombstone to destroy, and the space that this frees.
type eviction struct {
	*tombstoneNode
	freedBytes int64
}

// newTrashGraph builds the graph of the tombstones that are listed in found. The snapshots of
// other tools keep their tombstone unless deleteForeign is true.
func newTrashGraph(tombstones []*record.Volume, list []trashed, found record.Descendants, deleteForeign bool) trashGraph {
	g := trashGraph{nodes: map[string]*tombstoneNode{}, origins: map[string]zfs.Dataset{}, destroyed: map[string]bool{}}
	hasChild, isTombstone := found.Parents(), map[string]bool{}
	keeps := func(snapshot zfs.Dataset) bool { return keepsTombstone(snapshot, deleteForeign) }
	for _, r := range tombstones {
		name := r.Dataset.Name
		isTombstone[name] = true
		d, listed := found.Datasets[name]
		if !listed || hasChild[name] || slices.ContainsFunc(found.Snapshots[name], keeps) {
			continue
		}
		n := &tombstoneNode{record: r, bytes: d.Bytes("used"), snapshots: found.Snapshots[name]}
		for _, snapshot := range n.snapshots {
			n.clones = append(n.clones, snapshot.Clones()...)
		}
		g.nodes[name] = n
	}
	for dataset, snapshots := range found.Snapshots {
		for _, snapshot := range snapshots {
			for _, clone := range snapshot.Clones() {
				if n := g.nodes[clone]; n != nil {
					n.origin = g.nodes[dataset]
				}
				if !isTombstone[dataset] && endsWithClones(snapshot) {
					g.origins[clone] = snapshot
				}
			}
		}
	}
	byRank := func(a, b trashed) int { return cmp.Compare(a.evictionRank(), b.evictionRank()) }
	for _, e := range slices.SortedStableFunc(slices.Values(list), byRank) {
		n := g.nodes[e.Dataset]
		if n == nil {
			continue
		}
		n.entry = &e
		if e.record.IsGuarded() {
			g.guarded = append(g.guarded, e)
		} else {
			g.trash = append(g.trash, e)
		}
	}
	return g
}

// evictionRank is lowest for the volumes that are evicted first.
func (e trashed) evictionRank() int {
	switch {
	case e.Expires.IsZero(): // its record is damaged, and its owner has not chosen to lose it
		return 2
	case e.isKeptByDefault: // this includes the temporary volumes of backup tools
		return 0
	}
	return 1
}

// keepsTombstone reports whether a snapshot prevents the eviction of its tombstone.
func keepsTombstone(snapshot zfs.Dataset, deleteForeign bool) bool {
	if endsWithClones(snapshot) {
		return false
	}
	if isHeld := snapshot.Bytes("userrefs") > 0; isHeld {
		return true
	}
	if record.IsScheduled(snapshot.Name) {
		return false
	}
	mayDestroy := deleteForeign && record.IsForeignSnapshot(snapshot)
	return !mayDestroy
}

// withGuarded returns the graph in which the guarded volumes may be evicted too, after the others.
func (g trashGraph) withGuarded() trashGraph {
	g.trash, g.guarded = slices.Concat(g.trash, g.guarded), nil
	return g
}

// endsWithClones reports whether ZFS destroys a snapshot together with its last clone.
func endsWithClones(snapshot zfs.Dataset) bool {
	deferred, _ := snapshot.Value("defer_destroy")
	return deferred == "on" && snapshot.Bytes("userrefs") == 0
}

// keep records that a tombstone cannot be destroyed.
func (g trashGraph) keep(dataset string) { delete(g.nodes, dataset) }

// remove records that a tombstone was destroyed.
func (g trashGraph) remove(dataset string) {
	delete(g.nodes, dataset)
	g.destroyed[dataset] = true
}

// steps returns the tombstones that can be destroyed if the given volumes are evicted. Each
// clone precedes its origin. The result includes the tombstones outside the trash that only
// these volumes keep.
func (g trashGraph) steps(evicted []trashed) (list []eviction) {
	allowed, gone := map[string]bool{}, map[string]bool{}
	for _, e := range evicted {
		allowed[e.Dataset] = true
	}
	remains := func(dataset string) bool { return !gone[dataset] && !g.destroyed[dataset] }
	for _, e := range evicted {
		for n := g.nodes[e.Dataset]; n != nil; n = n.origin {
			name := n.record.Dataset.Name
			if isCandidate := !gone[name] && g.nodes[name] != nil; !isCandidate {
				break
			}
			if staysInTrash := n.entry != nil && !allowed[name]; staysInTrash {
				break
			}
			if hasClones := slices.ContainsFunc(n.clones, remains); hasClones {
				break
			}
			gone[name] = true
			step := eviction{n, n.bytes}
			if snapshot, ok := g.origins[name]; ok && !slices.ContainsFunc(snapshot.Clones(), remains) {
				step.freedBytes += snapshot.Bytes("used")
			}
			list = append(list, step)
		}
	}
	return list
}

func (g trashGraph) gain(evicted []trashed) (bytes int64) {
	for _, step := range g.steps(evicted) {
		bytes += step.freedBytes
	}
	return bytes
}

// freeable returns the space that evicting g.trash would free. Each byte is counted under the
// dataset of one volume in the trash.
func (g trashGraph) freeable() map[string]int64 {
	bytes := map[string]int64{}
	var last string
	for _, step := range g.steps(g.trash) {
		if step.entry != nil {
			last = step.entry.Dataset
		}
		bytes[last] += step.freedBytes
	}
	return bytes
}

// plan returns the steps that free the given number of bytes, or nil if even an empty trash would
// not free them. It follows the order of g.trash, and omits each volume that the plan does not need.
func (g trashGraph) plan(bytes int64) []eviction {
	count := sort.Search(len(g.trash)+1, func(n int) bool { return g.gain(g.trash[:n]) >= bytes })
	if count > len(g.trash) {
		return nil
	}
	chosen := g.trash[:count]
	for i := count - 1; i >= 0; i-- {
		if fewer := slices.Concat(chosen[:i], chosen[i+1:]); g.gain(fewer) >= bytes {
			chosen = fewer
		}
	}
	return g.steps(chosen)
}
