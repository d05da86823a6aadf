package reassign_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/claims"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

const (
	nfs, iscsi          = volume.NFS, volume.ISCSI
	fromPool, fromTrash = "from the pool", "from the trash"
	claimKey            = "csi.storage.k8s.io/pvc/name"
	day                 = 24 * time.Hour
)

var shopData = volume.Owner{Namespace: "shop", Claim: "data"}

// host is a storage host without backups, and its cluster.
type host struct {
	*rig.Env
	cluster  *claims.Cluster
	protocol string
	// class holds further keys and values for all requests.
	class []string
}

func newHost(e *rig.Env, protocol string, class ...string) *host {
	h := &host{e, &claims.Cluster{T: e.T, Name: "first"}, protocol, class}
	h.connect()
	return h
}

func (h *host) connect() { h.cluster.Connect(h.Env, backup.New(backup.Config{}), time.Minute) }

func (h *host) restart() {
	h.Start()
	h.connect()
}

func eachProtocol(t *testing.T, test func(t *testing.T, h *host), class ...string) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) { test(t, newHost(e, protocol, class...)) }, rig.WithKMS(t))
}

func (h *host) request(name string, pairs ...string) provision.CreateRequest {
	return claims.Request(name, h.protocol, slices.Concat(h.class, pairs)...)
}

// begin creates the claim's first volume, pvc-1, with the text "orders".
func (h *host) begin(pairs ...string) {
	h.T.Helper()
	h.cluster.Bind(h.request("pvc-1", pairs...), "")
	h.use("pvc-1", func() { h.WriteData("pvc-1", h.protocol, "orders") })
}

func (h *host) publish(name string) {
	h.T.Helper()
	h.MustPublish(rig.To(volume.Volume{ID: "tank/" + name}, rig.NodeA))
}

func (h *host) use(name string, work func()) {
	h.T.Helper()
	h.publish(name)
	work()
	rig.Must(h.T, h.Unpublish(h.T.Context(), "tank/"+name, ""))
}

// rebind expects that a new claim gets the text of begin.
func (h *host) rebind(name, from string, pairs ...string) {
	h.T.Helper()
	h.WantHealth(h.cluster.Bind(h.request(name, pairs...), from).ID)
	h.use(name, func() { h.WantData(name, h.protocol, "orders") })
}

func (h *host) candidate() reassign.Candidate {
	h.T.Helper()
	list, err := h.Registry().Find(h.T.Context(), "tank", shopData, false, reassign.HoldLast)
	if err != nil || len(list) != 1 {
		h.T.Fatalf("the candidates are %+v, %v, want one", list, err)
	}
	return list[0]
}

func dataset(name string) string { return rig.Parent + "/" + name }

func (h *host) limit(bytes int64) { rig.Must(h.T, h.Pool.Put(rig.Parent, "quota", fmt.Sprint(bytes))) }

// refusingZFS fails the commands with one verb.
type refusingZFS struct {
	pool.ZFS
	verb string
}

func (z refusingZFS) Set(ctx context.Context, name string, s zfs.Setting) error {
	if z.verb == "set" {
		return rig.ErrKilled
	}
	return z.ZFS.Set(ctx, name, s)
}

func (z refusingZFS) Rename(ctx context.Context, from, to string) error {
	if z.verb == "rename" {
		return rig.ErrKilled
	}
	return z.ZFS.Rename(ctx, from, to)
}

func (z refusingZFS) Snapshot(ctx context.Context, s zfs.SnapshotSpec) error {
	if z.verb == "snapshot" {
		return rig.ErrKilled
	}
	return z.ZFS.Snapshot(ctx, s)
}

// refuse restarts the daemon with a ZFS that fails one kind of command, or none.
func (h *host) refuse(verb string) {
	h.Config.ZFS = refusingZFS{h.ZFS(), verb}
	h.restart()
}

func wantEqual[T comparable](t *testing.T, what string, got, want T) {
	if t.Helper(); got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}
