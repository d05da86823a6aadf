package manifest

import (
	"maps"
	"testing"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

func TestMountOptionsOfTheParentAreNotCopied(t *testing.T) {
	got := ParentPropertiesOf(zfs.NewDataset("tank/csi", map[string]zfs.Property{
		"readonly": {Value: "on", Source: "temporary"},
		"exec":     {Value: "off", Source: "temporary"},
		"xattr":    {Value: "off", Source: "temporary"},
		"atime":    {Value: "off", Source: "inherited"},
	}))
	if want := map[string]string{"readonly": "off", "exec": "on", "atime": "off"}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// OpenZFS refuses that value before 2.3, which would fail each round to such a standby.
func TestACopyDoesNotGetADisabledSnapdir(t *testing.T) {
	for value, want := range map[string]string{"visible": "visible", "disabled": ""} {
		d := zfs.NewDataset("tank/csi/v", map[string]zfs.Property{"snapdir": {Value: value, Source: "local"}})
		if got := PropertiesOf(d)["snapdir"]; got != want {
			t.Errorf("%s became %q", value, got)
		}
	}
}
