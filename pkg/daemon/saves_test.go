package daemon

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestAHostSaysWhetherItsKeysProtectAVolume(t *testing.T) {
	e := rig.New(t, rig.WithKMS(t))
	d := &daemon{volumes: e.Service, member: membership{keys: func() (machines.Secrets, error) { return machines.Secrets{}, nil }}}
	want := func(hasEncryptedVolumes bool) {
		t.Helper()
		rig.Must(t, e.Reconcile(t.Context()))
		if own, err := d.ownKeys(); err != nil || own.HasEncryptedVolumes != hasEncryptedVolumes {
			t.Errorf("got %t, %v, want %t", own.HasEncryptedVolumes, err, hasEncryptedVolumes)
		}
	}
	e.MustCreate(rig.Request("plain", volume.NFS))
	want(false)
	e.MustCreate(rig.Encrypted("secret", volume.NFS))
	want(true)
}
