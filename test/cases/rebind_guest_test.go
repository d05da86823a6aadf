//go:build guest

package cases

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakekms"
	"github.com/tarn-csi/tarn/test/fake/fakekube"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// rebindHost is a daemon whose cluster has no PersistentVolumes, and only the claim of the latest request.
type rebindHost struct {
	*realdaemon.Daemon
	t            *testing.T
	parent, root string
	cluster, uid atomic.Int64
}

func startRebindHost(t *testing.T, name string, poolBytes int64) *rebindHost {
	h, disk := &rebindHost{t: t, parent: name + "/csi"}, filepath.Join(host.Daemon.Dir, name+".disk")
	h.root = disk + ".m"
	step(t, errors.Join(os.WriteFile(disk, nil, 0o600), os.Truncate(disk, poolBytes)))
	realhost.Sh(t, "zpool", "create", "-o", "cachefile=none", "-O", "compression=off", "-O", "mountpoint="+h.root, name, disk)
	realhost.Sh(t, "zfs", "create", h.parent)
	h.Daemon = startDaemon(t, name, "p="+h.parent, func() error {
		realhost.Unmounting(t, "zpool", "destroy", name)
		return os.Remove(disk)
	}, "--kubeconfig", fakekube.Kubeconfig(t, h), "--kms", "a="+fakekms.Start(t).Endpoint())
	return h
}

func (h *rebindHost) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch path := r.URL.Path; {
	case strings.HasSuffix(path, "/kube-system"):
		fmt.Fprintf(w, `{"metadata":{"uid":"%d"}}`, h.cluster.Load())
	case strings.Contains(path, "/persistentvolumeclaims/"):
		fmt.Fprintf(w, `{"metadata":{"uid":"%d"}}`, h.uid.Load())
	case path == fakekube.Volumes, strings.HasSuffix(path, "/events"):
		fmt.Fprint(w, `{"items":[]}`)
	default:
		w.WriteHeader(http.StatusNotFound)
	}
}

// request replaces the claim that is named after a protocol. The disk is thick and encrypted.
func (h *rebindHost) request(protocol string) *csi.CreateVolumeRequest {
	r := creation(fmt.Sprint("pvc-", h.uid.Add(1)), protocol, 16*mib, asFilesystem(""))
	maps.Copy(r.Parameters, record.OwnerParameters(volume.Owner{Namespace: "shop", Claim: protocol, Volume: r.GetName()}))
	if r.Parameters["rebind"] = "true"; protocol == volume.ISCSI {
		r.VolumeCapabilities[0], r.Parameters["thin"], r.Parameters["encryption"] = asBlock(), "false", "on"
	}
	return r
}

func (h *rebindHost) claim(protocol string) *vol {
	h.t.Helper()
	return newVol(h.t, inV1(daemonConn{h.Daemon}), h.request(protocol))
}

// describe returns the properties that a rebind must keep.
func (h *rebindHost) describe(share, disk *vol) string {
	return realhost.Sh(h.t, "zfs", "get", "-Hpo", "value", "guid,refreservation,encryption", h.parent+"/"+share.word, h.parent+"/"+disk.word)
}

// fill extends a file until its pool has no space.
func (h *rebindHost) fill(f *os.File) {
	poll.Within(rpcTimeout).Until(h.t, "a full pool", func() bool {
		var err error
		for err == nil {
			_, err = f.Write(make([]byte, mib))
		}
		realhost.Sh(h.t, "zpool", "sync", filepath.Dir(h.parent))
		return bytesOf(h.t, "available", h.parent) == 0
	})
}

func TestRebindOnRealServers(t *testing.T) {
	h := startRebindHost(t, "rebind", 128*mib)
	share, disk := h.claim(volume.NFS), h.claim(volume.ISCSI)
	before, oldFiles := h.describe(share, disk), map[*vol]*os.File{}
	for _, v := range []*vol{share, disk} {
		v.up()
		write(t, v.data(), "orders")
		f, err := os.OpenFile(v.data(), os.O_RDWR|os.O_SYNC, 0)
		step(t, err)
		defer f.Close()
		oldFiles[v] = f
	}
	snapshot := must[*csi.CreateSnapshotResponse](t, "CreateSnapshot")(disk.p.CreateSnapshot(soon(t), &csi.CreateSnapshotRequest{Name: "s", SourceVolumeId: disk.id})).GetSnapshot().GetSnapshotId()
	put(t, globOne(t, "/sys/class/iscsi_session/*/recovery_tmo"), "1") // a write would otherwise wait for the old target

	t.Log("A new cluster takes the volumes from the pool, and then from the trash.")
	h.cluster.Add(1)
	must[string](t, "tarn recover")(h.Command(soon(t), "recover", "--yes"))
	h.claim(volume.NFS).remove()
	h.claim(volume.ISCSI).remove()
	share, disk = h.claim(volume.NFS), h.claim(volume.ISCSI)
	if after := h.describe(share, disk); after != before {
		t.Errorf("the datasets had %q, and have %q", before, after)
	}
	share.up()
	disk.up()
	_, err := disk.p.ControllerExpandVolume(soon(t), &csi.ControllerExpandVolumeRequest{VolumeId: disk.id, CapacityRange: &csi.CapacityRange{RequiredBytes: 17 * mib}})
	disk.ok("the expansion after a rename", err)

	t.Log("The old mounts of the same node can write nothing.")
	for old, f := range oldFiles {
		if _, err := f.WriteAt([]byte("broken"), 0); err == nil {
			t.Errorf("the old mount of %s is writable", old.id)
		}
		f.Close()
		old.down()
	}
	wantText(t, share.data(), "orders")
	wantText(t, disk.data(), "orders")
	write(t, filepath.Join(h.root, "csi", share.word, "large"), strings.Repeat("x", 8*mib))
	share.down()
	disk.nodeUnpublish()
	disk.unstage()
	disk.unpublish()

	t.Log("A full pool records an eviction, and still rebinds.")
	h.Kill()
	filler, err := os.Create(filepath.Join(h.root, "filler"))
	step(t, err)
	defer filler.Close()
	h.fill(filler)
	step(t, h.Start(soon(t)))
	poll.Within(rpcTimeout).Until(t, "the eviction", func() bool {
		return !strings.Contains(realhost.Sh(t, "zfs", "list", "-Hro", "name", h.parent), share.word+".")
	})
	realhost.Sh(t, "zpool", "wait", "-t", "free", "rebind")
	h.fill(filler)
	_, err = share.p.CreateVolume(soon(t), h.request(volume.NFS))
	wantCode(t, "the claim of an evicted volume", err, "destroyed early", codes.Unavailable)
	h.claim(volume.ISCSI)
	if list := must[*csi.ListSnapshotsResponse](t, "ListSnapshots")(disk.p.ListSnapshots(soon(t), &csi.ListSnapshotsRequest{SnapshotId: snapshot})); len(list.GetEntries()) != 1 {
		t.Errorf("snapshot %s has lost its ID", snapshot)
	}
}
