package volume_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestCHAPModes(t *testing.T) {
	got := map[volume.CHAPMode]bool{}
	for _, m := range []volume.CHAPMode{volume.CHAPDerived, volume.CHAPSecrets, volume.CHAPNone, "", "Derived", "off"} {
		got[m] = m.Valid()
	}
	want := map[volume.CHAPMode]bool{"derived": true, "secrets": true, "none": true, "": false, "Derived": false, "off": false}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
