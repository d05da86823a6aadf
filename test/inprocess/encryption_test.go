package inprocess

import (
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/test/fake/fakekms"
)

var (
	encryptedNFS = use{name: "encrypted-nfs", multiNode: true, refusesOther: true,
		parameters: map[string]string{"protocol": "nfs", "encryption": "on"},
		other:      map[string]string{"protocol": "nfs"}}
	relockedExt4 = use{name: "encrypted-ext4", fsType: "ext4",
		parameters: map[string]string{"protocol": "iscsi", "encryption": "on", "relock": "onUnpublish"},
		other:      map[string]string{"protocol": "iscsi", "encryption": "on"}}
)

// withPlugin gives the driver a KMS.
func withPlugin(t *testing.T) func(*Parts) {
	client := fakekms.Start(t).Client(t, "local", time.Minute)
	return func(p *Parts) { p.KMS = kms.Clients{client} }
}

func TestEncryptedEphemeralVolume(t *testing.T) {
	p := newPods(t, "nfs", false)
	p.change = append(p.change, withPlugin(t))
	p.Restart()
	if err := p.publish(handle, "encryption=on", "kms=local"); status.Code(err) != codes.InvalidArgument {
		t.Errorf("a pod that chooses its KMS gets %v", err)
	}
	p.must(p.publish(handle, "encryption=true"))
	if keys, err := p.Storage.Pool.KeyStates(t.Context(), "tank"); err != nil || len(keys) != 1 {
		t.Errorf("the encrypted datasets are %v, %v", keys, err)
	}
	p.must(p.unpublish(handle))
	p.wantNothing()
}
