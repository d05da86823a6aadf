//go:build guest

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

func diskKind(fsType string) kind {
	k := kind{name: diskProtocol + " " + fsType, parameters: map[string]string{"protocol": diskProtocol}, fsType: fsType, sizeBytes: 64 << 20}
	if fsType == "xfs" {
		k.sizeBytes = 321 << 20
	}
	return k
}

func (l *testVolume) zvol() string { return host.Pool.Parent() + "/" + path.Base(l.id) }

// upAsReader is like up, for a ReadOnlyMany claim.
func (l *testVolume) upAsReader() {
	t := l.t
	t.Helper()
	c := l.kind.capabilityV1()
	c.AccessMode.Mode = csi.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY
	l.info = must[*csi.ControllerPublishVolumeResponse](t, "ControllerPublishVolume")(controllerV1().ControllerPublishVolume(deadline(t),
		&csi.ControllerPublishVolumeRequest{VolumeId: l.id, NodeId: l.node, VolumeCapability: c})).GetPublishContext()
	must[*csi.NodeStageVolumeResponse](t, "NodeStageVolume")(nodeV1().NodeStageVolume(deadline(t),
		&csi.NodeStageVolumeRequest{VolumeId: l.id, PublishContext: l.info, StagingTargetPath: l.staging(), VolumeCapability: c}))
	must[*csi.NodePublishVolumeResponse](t, "NodePublishVolume")(nodeV1().NodePublishVolume(deadline(t),
		&csi.NodePublishVolumeRequest{VolumeId: l.id, PublishContext: l.info, StagingTargetPath: l.staging(), TargetPath: l.target(), VolumeCapability: c}))
}

func TestReadersSeeFsyncedFiles(t *testing.T) {
	// Each case returns a volume whose journal holds the writer's files.
	for fsType, dirty := range map[string]func(*testing.T, *testVolume) *testVolume{
		"ext4": func(t *testing.T, writer *testVolume) *testVolume {
			id := must[*csi.CreateSnapshotResponse](t, "CreateSnapshot")(controllerV1().CreateSnapshot(deadline(t),
				&csi.CreateSnapshotRequest{Name: "mounted", SourceVolumeId: writer.id})).GetSnapshot().GetSnapshotId()
			l := createV1(t, writer.kind, "reader-restored", writer.kind.sizeBytes, fromSnapshot(id), nil)
			must[*csi.DeleteSnapshotResponse](t, "DeleteSnapshot")(controllerV1().DeleteSnapshot(deadline(t), &csi.DeleteSnapshotRequest{SnapshotId: id}))
			writer.down()
			return l
		},
		"ext3": func(t *testing.T, writer *testVolume) *testVolume {
			l := createV1(t, writer.kind, "reader-cloned", writer.kind.sizeBytes, fromVolume(writer.id), nil)
			writer.down()
			return l
		},
		"xfs": func(t *testing.T, writer *testVolume) *testVolume {
			realhost.Sh(t, "xfs_io", "-x", "-c", "shutdown", writer.target()) // as in a crash
			writer.nodeUnpublish()
			writer.unstage()
			writer.unpublish()
			return writer
		},
	} {
		t.Run(fsType, func(t *testing.T) {
			const files = 5
			writer := create(t, diskKind(fsType), "writer-"+fsType)
			writer.up()
			for n := range files {
				writeFile(t, fmt.Sprint(writer.data(), n), "synced")
			}
			first := dirty(t, writer)
			second := newTestVolume(t, first.kind, "second-"+fsType, first.id, first.attrs)
			for _, l := range []*testVolume{first, second, first} {
				l.upAsReader()
				for n := range files {
					wantFile(t, fmt.Sprint(l.data(), n), "synced")
				}
				if os.WriteFile(l.data(), nil, 0o600) == nil {
					t.Error("a reader can write")
				}
			}
			second.nodeUnpublish()
			second.unstage()
			first.down()
			poll.Until(t, "the overlay's file is freed", func() bool {
				return !strings.Contains(realhost.Sh(t, "losetup", "--list"), "overlay-")
			})
		})
	}
}

func TestAZeroedHeaderIsNotFormatted(t *testing.T) {
	l := create(t, diskKind("ext4"), "zeroed")
	forgetOnHost := func() { realhost.Sh(t, "zfs", "inherit", "tarn:content", l.zvol()) } // as in a volume of an older version
	refused := func(when, words string) {
		t.Helper()
		_, err := nodeV0().NodeStageVolume(deadline(t), l.stageRequest())
		if status.Code(err) != codes.FailedPrecondition || !strings.Contains(err.Error(), words) {
			t.Fatalf("%s: got %v, want a refusal that says %q", when, err, words)
		}
	}
	overwrite := func(from string, args ...string) {
		realhost.Sh(t, "dd", append(args, "if="+from, "of="+realhost.Device(t, l.zvol()), "conv=fsync")...)
	}
	// A publication without a write leaves the disk blank.
	l.publish()
	l.unpublish()
	forgetOnHost()
	l.publish()
	l.unpublish()
	l.up()
	writeFile(t, l.data(), "little")
	l.nodeUnpublish()
	l.unstage()

	overwrite("/dev/zero", "bs=1M", "count=2")
	refused("with a zeroed header", "unknown data")
	// One block of data remains, where the node does not look.
	overwrite("/dev/zero", "bs=1M", "count=64")
	overwrite("/dev/urandom", "bs=4K", "count=1", "seek=11000")
	refused("with the first publish context", "had a filesystem before")

	if err := os.RemoveAll(filepath.Join(host.Daemon.Dir, "state/node/formatted")); err != nil {
		t.Fatal(err)
	}
	l.unpublish()
	l.publish()
	refused("on a node that has not seen the disk", "written before")
	forgetOnHost()
	l.publish()
	refused("without the property", "written before")
	l.unpublish()
	l.remove()
}

func TestModeLetsAnyUserWrite(t *testing.T) {
	for _, k := range []kind{kinds[0], diskKind("ext4"), diskKind("xfs")} {
		t.Run(k.name, func(t *testing.T) {
			l := createV1(t, k, "mode-"+k.word(), k.sizeBytes, nil, map[string]string{"mode": "2777", "uid": "7", "gid": "8"})
			wantRoot := func(want string) {
				t.Helper()
				if got := strings.TrimSpace(realhost.Sh(t, "stat", "-c", "%u:%g:%a", l.target())); got != want {
					t.Errorf("the root is %s, want %s", got, want)
				}
			}
			l.up()
			wantRoot("7:8:2777")
			// Like a pod, the user gets the volume without access to the path above it.
			root := must[*os.File](t, "open")(os.Open(l.target()))
			touch := exec.Command("touch", "/proc/self/fd/3/file")
			touch.ExtraFiles = []*os.File{root}
			touch.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 1000, Gid: 1000}}
			if out, err := touch.CombinedOutput(); err != nil {
				t.Errorf("uid 1000 cannot write: %v: %s", err, out)
			}
			if err := root.Close(); err != nil {
				t.Fatal(err)
			}
			realhost.Sh(t, "chmod", "00755", l.target())
			l.stage()
			wantRoot("7:8:755")
			l.down()
		})
	}
}
