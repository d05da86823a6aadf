//go:build guest && long

package e2e

import (
	"os"
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/tarn-csi/tarn/test/fake/fakekms"
)

// With relock, each call starts from locked volumes.
func TestEncryptedSnapshotsAndClones(t *testing.T) {
	startPlugins(t)
	for _, k := range kinds[:2] {
		t.Run(k.name, func(t *testing.T) {
			detach := func(l *testVolume) {
				l.nodeUnpublish()
				l.unstage()
				l.unpublish()
			}
			wantKey := func(l *testVolume, want string) {
				t.Helper()
				if got := l.zfsProperty("keystatus"); got != want {
					t.Errorf("the key of %s is %s, want %s", l.id, got, want)
				}
			}
			source := createV1(t, k.withKey(), "origin-"+k.word(), k.sizeBytes, nil, map[string]string{"relock": "onUnpublish", "thin": "false"})
			clone := createV1(t, k, "clone-"+k.word(), k.sizeBytes, fromVolume(source.id), nil)
			wantKey(source, "unavailable")
			source.up()
			clone.up()
			detach(source)
			wantKey(source, "available")
			writeFile(t, clone.data(), "clone")
			detach(clone)
			wantKey(source, "unavailable")
			must[*csi.ControllerExpandVolumeResponse](t, "ControllerExpandVolume")(controllerV1().ControllerExpandVolume(deadline(t),
				&csi.ControllerExpandVolumeRequest{VolumeId: clone.id, CapacityRange: &csi.CapacityRange{RequiredBytes: 2 * k.sizeBytes}}))
			snapshot := must[*csi.CreateSnapshotResponse](t, "CreateSnapshot")(controllerV1().CreateSnapshot(deadline(t),
				&csi.CreateSnapshotRequest{Name: "sealed-" + k.word(), SourceVolumeId: clone.id})).GetSnapshot().GetSnapshotId()
			clone.remove()
			source.remove()
			for name, more := range map[string]map[string]string{
				"restored-":  nil,
				"moved-":     {"cloneMode": "full", "encryption": "on", "kms": "b"},
				"decrypted-": {"cloneMode": "full", "encryption": "off"},
			} {
				l := createV1(t, k, name+k.word(), 3*k.sizeBytes, fromSnapshot(snapshot), more)
				l.up()
				wantFile(t, l.data(), "clone")
				if got := filesystemBytes(t, l.target()); got < 2*k.sizeBytes {
					t.Errorf("%s has %d bytes", l.id, got)
				}
				l.down()
			}
			must[*csi.DeleteSnapshotResponse](t, "DeleteSnapshot")(controllerV1().DeleteSnapshot(deadline(t), &csi.DeleteSnapshotRequest{SnapshotId: snapshot}))
		})
	}
}

func TestEncryptedVolumesWithAMisbehavingKMS(t *testing.T) {
	a, _ := startPlugins(t)
	k := kinds[0].withKey()
	want := func(err error, code codes.Code, text string) {
		t.Helper()
		t.Log(err)
		if s := status.Convert(err); s.Code() != code || err != nil && !(strings.Contains(s.Message(), text) && strings.Contains(s.Message(), `KMS "a" (key ID "key-`)) {
			t.Errorf("got %v, want %s with the key ID and %q", err, code, text)
		}
	}
	publish := func(l *testVolume) error {
		_, err := controllerV1().ControllerPublishVolume(deadline(t), &csi.ControllerPublishVolumeRequest{VolumeId: l.id, NodeId: l.node, VolumeCapability: l.kind.capabilityV1()})
		return err
	}
	inUse := create(t, k, "in-use")
	inUse.up()
	var locked []*testVolume
	for _, k := range kinds[:2] {
		locked = append(locked, createV1(t, k.withKey(), "locked-"+k.word(), k.sizeBytes, nil, map[string]string{"relock": "onUnpublish"}))
	}
	for _, c := range []struct {
		behavior fakekms.Behavior
		gone     bool
		unlock   codes.Code
		text     string
	}{
		{gone: true, unlock: codes.Unavailable, text: "does not answer"},
		{behavior: fakekms.Behavior{Hang: true}, unlock: codes.Unavailable, text: "within 3s"},
		{behavior: fakekms.Behavior{Healthz: "sealed"}, unlock: codes.Unavailable, text: `healthz "sealed"`},
		{behavior: fakekms.Behavior{WrongPlaintext: true}, unlock: codes.FailedPrecondition, text: "a different key"},
		{behavior: fakekms.Behavior{FlapKeyID: true}, text: "not stable"},
		{behavior: fakekms.Behavior{LongCiphertext: true}, text: "1025"},
	} {
		a.Set(c.behavior)
		if c.gone {
			a.Stop()
		}
		_, err := controllerV1().CreateVolume(deadline(t), &csi.CreateVolumeRequest{Name: "refused", Parameters: k.parameters, VolumeCapabilities: []*csi.VolumeCapability{k.capabilityV1()}})
		want(err, codes.Unavailable, c.text)
		for _, l := range locked {
			want(publish(l), c.unlock, c.text)
			l.unpublish()
		}
		writeFile(t, inUse.data(), "kept")
		a.Restart()
	}

	a.Set(fakekms.Behavior{Healthz: "sealed"})
	reimport(t, inUse)
	want(publish(inUse), codes.Unavailable, "sealed")
	if table, err := os.ReadFile("/var/lib/nfs/etab"); err != nil || strings.Contains(string(table), "in-use") {
		t.Errorf("the exports with a locked volume are %s, %v", table, err)
	}
	a.Set(fakekms.Behavior{})
	inUse.stageWhenUnlocked()
	wantFile(t, inUse.data(), "kept")

	a.Replace()
	for _, l := range locked {
		want(publish(l), codes.FailedPrecondition, "is the right one")
	}
	a.Stop()
	inUse.down()
	for _, l := range locked {
		l.remove()
	}
}
