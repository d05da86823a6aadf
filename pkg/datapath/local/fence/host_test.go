package fence

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/datapath/local/grant"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/linux/procs"
)

const (
	dataset = "tank/csi/a"
	podUID  = "0b5c7a52-6f0e-4c1d-9a57-3f2d8e41c6b9"
	// The IDs of the volume's mounts on the host. The one that was removed lazily is in no table.
	homeID, bindID, leftoverID, lazyID = 3, 4, 5, 99
	// otherIDs is added to the IDs in another namespace.
	otherIDs = 100
)

var errHung = fmt.Errorf("cannot read /proc/7/maps: %w", procs.ErrTimeout)

func mountOfVolume(id, parent int, target string, peerGroup int) mount.Info {
	return mount.Info{ID: id, ParentID: parent, Target: target, Root: "/", FSType: "zfs", Source: dataset, Minor: 51, PeerGroup: peerGroup}
}

var (
	unstaged = []mount.Info{
		{ID: 1, Target: "/", Root: "/", FSType: "ext4", Major: 8},
		{ID: 2, ParentID: 1, Target: "/no-pool/csi", Root: "/", FSType: "zfs", Source: "tank/csi", Minor: 50},
		mountOfVolume(homeID, 2, "/no-pool/csi/a", 30),
	}
	withBind     = append(slices.Clone(unstaged), mountOfVolume(bindID, 1, "/srv/export", 30))
	withLeftover = append(slices.Clone(unstaged), mountOfVolume(leftoverID, 1, "/no-kubelet/pods/"+podUID+"/mount", 31))
	container    = []mount.Info{{ID: 201, Target: "/", Root: "/", FSType: "overlay", Minor: 70}, mountOfVolume(202, 201, "/data", 0)}
)

// copyOf returns the table of a new namespace.
func copyOf(table []mount.Info) []mount.Info {
	table = slices.Clone(table)
	for i := range table {
		table[i].ID, table[i].ParentID, table[i].PeerGroup = table[i].ID+otherIDs, table[i].ParentID+otherIDs, 0
	}
	return table
}

// fakeHost has one process. It implements processReader.
type fakeHost struct {
	table []mount.Info
	// own is the table of the process's namespace, or nil for that of the host.
	own                           []mount.Info
	files                         []procs.File
	nodes                         map[string]uint64
	command, pod                  string
	unread, mountsErr, inspectErr error
	podErr                        error
	// moves is the number of times that the process changes its namespace.
	moves int
}

func (h *fakeHost) Walk(ctx context.Context, filter procs.Filter, visit func(procs.Process, error)) error {
	visit(h.Inspect(7, filter))
	return ctx.Err()
}

func (h *fakeHost) Inspect(pid int, _ procs.Filter) (procs.Process, error) {
	p := procs.Process{PID: pid, Namespace: "host", Files: h.files, Unread: h.unread}
	if h.own != nil {
		p.Namespace = "own"
	}
	return p, h.inspectErr
}

func (h *fakeHost) Mounts(procs.Process) ([]mount.Info, error) {
	if h.moves--; h.moves >= 0 {
		return nil, procs.ErrMoved
	}
	return h.own, h.mountsErr
}

func (h *fakeHost) HostNamespaces() ([]string, error)                    { return []string{"host"}, nil }
func (h *fakeHost) HostMounts() (own, first []mount.Info, _ error)       { return h.table, h.table, nil }
func (h *fakeHost) DeviceNodes(procs.Process) (map[string]uint64, error) { return h.nodes, nil }
func (h *fakeHost) Command(int) string                                   { return h.command }
func (h *fakeHost) PodUID(int) (string, error)                           { return h.pod, h.podErr }
func (h *fakeHost) Describe(int) string                                  { return "program" }

// fence returns a fence for the host, and the stored grant of a dataset.
func (h *fakeHost) fence(t *testing.T) (Fence, grant.Grant) {
	t.Helper()
	f := Fence{Grants: grant.Store{Dir: t.TempDir()}, Log: quiet.Logger(), processes: h}
	g := grant.Grant{VolumeID: "tank/a", Dataset: dataset, Protocol: "nfs", Mountpoint: "/no-pool/csi/a", Node: "storage-1", Import: "1"}
	if err := f.Grants.Put(g); err != nil {
		t.Fatal(err)
	}
	return f, g
}
