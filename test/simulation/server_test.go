package simulation

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// identity is all that a kernel checks before it accepts a node's write.
type identity struct {
	node string
	// A disk has a target's UUID, and the publication in the initiator's name.
	target      string
	publication volume.PublicationID
	// filesystem is the ID in the NFS file handles.
	filesystem string
}

// server keeps the exports that the controller asks for. Like a kernel, it outlasts the daemon.
type server struct {
	rig.NopExporter
	protocol string
	mu       sync.Mutex
	exports  map[string]export.Volume
	// recent has the identities that were granted since the last call of takeAdmitted.
	recent []identity
}

func newServer(protocol string) *server {
	return &server{protocol: protocol, exports: map[string]export.Volume{}}
}

func (k *server) Ensure(_ context.Context, v export.Volume) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.exports[v.UUID], k.recent = v, append(k.recent, k.writersOf(v)...)
	if len(v.Grants) == 0 {
		delete(k.exports, v.UUID)
	}
	return nil
}

func (k *server) Remove(ctx context.Context, uuid string) error {
	return k.Ensure(ctx, export.Volume{UUID: uuid})
}

func (k *server) List(context.Context) (list []export.Status, _ error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, uuid := range slices.Sorted(maps.Keys(k.exports)) {
		list = append(list, statusOf(k.exports[uuid]))
	}
	return list, nil
}

func (k *server) Status(_ context.Context, uuid string) (export.Status, bool, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	v, exists := k.exports[uuid]
	return statusOf(v), exists, nil
}

func (*server) Admits(s export.Status, g export.Grant) bool {
	return slices.Contains(s.Clients, g.Node)
}

func statusOf(v export.Volume) export.Status {
	s := export.Status{UUID: v.UUID, Complete: len(v.Grants) > 0, Source: v.Source}
	for _, g := range v.SortedGrants() {
		s.Clients = append(s.Clients, g.Node)
	}
	return s
}

func (k *server) writersOf(v export.Volume) (list []identity) {
	for _, g := range v.Grants {
		if k.protocol == volume.NFS { // without an ID, the handles have one of ZFS, which is constant too
			list = append(list, identity{node: g.Node, filesystem: cmp.Or(g.FilesystemID, v.UUID)})
		} else {
			list = append(list, identity{node: g.Node, target: v.UUID, publication: g.Publication})
		}
	}
	return list
}

// admitted returns the identities that can write to a volume now.
func (k *server) admitted(volumeID string) (list []identity) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, v := range k.exports {
		if v.ID == volumeID {
			list = append(list, k.writersOf(v)...)
		}
	}
	return list
}

// takeAdmitted returns the identities that can write now, or that were granted since its last call, however briefly.
func (k *server) takeAdmitted() []identity {
	k.mu.Lock()
	defer k.mu.Unlock()
	list := k.recent
	k.recent = nil
	for _, v := range k.exports {
		list = append(list, k.writersOf(v)...)
	}
	return list
}
