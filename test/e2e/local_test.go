//go:build guest

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

func (l *testVolume) reattach(isLocal bool) {
	l.t.Helper()
	l.stopPod()
	tarn(l.t, "protect", l.id, fmt.Sprint("--local-access=", isLocal))
	if l.up(); l.isLocal() != isLocal {
		l.t.Fatalf("with localAccess %t, the pod has %+v", isLocal, l.targetMount())
	}
}

func (l *testVolume) wantSync(want string) {
	l.t.Helper()
	got := strings.Fields(realhost.Sh(l.t, "zfs", "get", "-H", "-o", "value,source", "sync", l.datasetName()))
	if l.kind.protocol() != "nfs" && strings.Join(got, " ") != want {
		l.t.Errorf("sync is %v, want %s", got, want)
	}
}

// expandUnderPod requires that an unsynced file outlasts an expansion. It stops the pod only if Tarn demands that.
func (l *testVolume) expandUnderPod(bytes int64) {
	l.t.Helper()
	if l.kind.fsType == "" {
		l.expandTo(bytes)
		return
	}
	const text = "unsynced"
	file := filepath.Join(l.target(), text)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		l.t.Fatal(err)
	}
	_, err := controllerV1().ControllerExpandVolume(deadline(l.t), &csi.ControllerExpandVolumeRequest{VolumeId: l.id, CapacityRange: &csi.CapacityRange{RequiredBytes: bytes}})
	if isDebian12 := strings.HasPrefix(realhost.Sh(l.t, "uname", "-r"), "6.1."); isDebian12 && status.Code(err) == codes.FailedPrecondition {
		l.stopPod()
		l.expandTo(bytes)
		l.up()
	} else if err != nil {
		l.t.Fatal(err)
	}
	realhost.Sh(l.t, "blockdev", "--getsize64", l.targetMount().Source) // an old kernel would discard the file at this open
	if got, err := os.ReadFile(file); string(got) != text {
		l.t.Errorf("the unsynced file has %q after the expansion: %v", got, err)
	}
}

func TestLocalVolumeKeepsItsFeatures(t *testing.T) {
	startPlugins(t)
	for _, k := range kinds {
		t.Run(k.word(), func(t *testing.T) {
			v := nearby(t, k.withKey(), "relock", "onUnpublish")
			v.up()
			v.wantSync("standard default")
			v.writeSynced("local")
			withoutDaemon(t, func() { realhost.Sh(t, "rm", "-r", host.Daemon.Dir+"/state/node") })
			v.expandUnderPod(2 * k.sizeBytes)
			must[*csi.NodeExpandVolumeResponse](t, "NodeExpandVolume")(nodeV1().NodeExpandVolume(deadline(t), &csi.NodeExpandVolumeRequest{
				VolumeId: v.id, VolumePath: v.target(), CapacityRange: &csi.CapacityRange{RequiredBytes: 2 * k.sizeBytes}}))
			stats := must[*csi.NodeGetVolumeStatsResponse](t, "NodeGetVolumeStats")(nodeV1().NodeGetVolumeStats(deadline(t), &csi.NodeGetVolumeStatsRequest{VolumeId: v.id, VolumePath: v.target()}))
			if total := stats.GetUsage()[0].GetTotal(); total <= k.sizeBytes || total > 2*k.sizeBytes {
				t.Errorf("the expanded volume has %d bytes", total)
			}
			if e := inventory(t)[v.id]; e.Access.Way != report.WayLocal || e.Export != report.ExportOpen || len(e.Conditions)+len(e.Clients) > 0 {
				t.Errorf("tarn volumes shows %+v", e)
			}
			wantOutput(t, "volumes", "ACCESS", "local")
			wantOutput(t, "describe "+v.id, "local, because node node-1 is the storage host")

			clone := createV1(t, v.kind, "clone", 2*k.sizeBytes, fromVolume(v.id), map[string]string{"localAccess": "true"}).temporary()
			clone.up()
			clone.wantStart("local")
			clone.stopPod()

			v.reattach(false)
			v.wantSync("always local")
			v.wantStart("local")
			v.writeSynced("other")
			v.reattach(true)
			v.wantSync("standard default")
			v.wantStart("other")
			if v.stopPod(); v.zfsProperty("keystatus") != "unavailable" {
				t.Error("the volume was not locked")
			}
		})
	}
}

func TestLocalReadOnlyStaysReadOnly(t *testing.T) {
	eachLocalKind(t, func(t *testing.T, k kind) {
		v := nearby(t, k)
		v.up()
		v.writeSynced("kept")
		v.stopPod()
		writable := v.stageRequest()
		v.info = must[map[string]string](t, "publish")(v.tryPublish(v.node, true))
		_, err := nodeV0().NodeStageVolume(deadline(t), writable)
		wantFailure(t, err, "grants local access")
		v.stage()
		v.nodePublish()
		if os.WriteFile(v.data(), []byte("lost"), 0o600) == nil || !v.isLocal() {
			t.Errorf("the pod can write to %+v", v.targetMount())
		}
		v.wantStart("kept")
		v.unpublish() // the protection must end even without the node
		v.reattach(false)
		v.writeSynced("next")
	})
}

func TestLocalMountIsIndependentOfThePool(t *testing.T) {
	v := nearby(t, kinds[0], "mountOptions", "nfsvers=4.2,noexec")
	v.publish()
	realhost.Sh(t, "mount", "--make-shared", v.info["share"])
	v.up()
	if options := v.targetMount().Options; !v.isLocal() || slices.Contains(options, "nosuid") || slices.Contains(options, "nodev") || !slices.Contains(options, "noexec") {
		t.Errorf("the pod has %+v", v.targetMount())
	}
	realhost.Sh(t, "mount", "--mkdir", "-t", "tmpfs", "none", v.target()+"/own")
	if realhost.Run("mountpoint", v.info["share"]+"/own") == nil {
		t.Error("the pod's mount has appeared in the pool")
	}
	if realhost.Run("mountpoint", v.staging()) == nil {
		t.Error("the kubelet would never unstage the volume, because the pool has a mount of the same filesystem")
	}
	v.unpublish()
	v.stopPod()
	realhost.Sh(t, "rmdir", v.staging())
}

// A pod with hostUsers: false gets such a mount.
func TestLocalVolumeCanBeIDMapped(t *testing.T) {
	if strings.HasPrefix(realhost.Sh(t, "zfs", "version"), "zfs-2.1.") {
		t.Skip("ID-mapped mounts need OpenZFS 2.2: set TARN_IMAGE=trixie")
	}
	for _, k := range kinds[:2] {
		v := nearby(t, k)
		v.up()
		pod := startContainer(t, "mount --bind -o X-mount.idmap=b:0:100000:65536 "+v.target()+" /srv")
		var file unix.Stat_t
		if !pod.succeeds("setpriv --reuid 100000 --regid 100000 --clear-groups touch /srv/data") || unix.Stat(v.data(), &file) != nil || file.Uid != 0 {
			t.Errorf("%s: the file of the mapped root has the owner %d", k.name, file.Uid)
		}
		wantFailure(t, v.tryUnpublish(v.node), pod.String())
		pod.stop()
	}
}
