package main

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestSnapshotsOfOneVolume(t *testing.T) {
	for _, c := range []struct{ name, id, want string }{
		{"0123-uuid", "tank/v", "a"}, {"tank/v", "tank/v", "ab"}, {"shop/old", "", "b"}, {"w", "tank/w", "c"}, {"unknown", "", ""},
	} {
		got := ""
		for _, e := range snapshotsOf([]report.SnapshotEntry{
			{Name: "a", Volume: "tank/v"},
			{Name: "b", Volume: "tank/v", VolumeDeleted: true, Owner: volume.Owner{Namespace: "shop", Claim: "old"}},
			{Name: "c", Volume: "tank/w"},
		}, c.name, c.id) {
			got += e.Name
		}
		if got != c.want {
			t.Errorf("%s selects %q, want %q", c.name, got, c.want)
		}
	}
}
