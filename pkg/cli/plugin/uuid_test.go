package plugin

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestTheUUIDOfAVolumeIsNotAClaim(t *testing.T) {
	for _, name := range []string{volume.NewUUID(), "tarn-" + volume.NewUUID()} {
		if r, err := parseReference(name, "shop"); err != nil || r.text != name {
			t.Errorf("%s has become %q: %v", name, r.text, err)
		}
	}
}
