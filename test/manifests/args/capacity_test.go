package args

import (
	"fmt"
	"testing"
)

// csi-provisioner keeps no CSIStorageCapacity object for nodes without topology.
func TestCapacityTrackingGivesNodesATopology(t *testing.T) {
	const tracking = "csiDriver: {storageCapacity: true}\n"
	for _, c := range []struct{ values, want string }{
		{"", "map[]"},
		{tracking, "map[kubernetes.io/os:linux]"},
		{tracking + twoHosts, "map[kubernetes.io/os:linux]"},
		{tracking + "nodeConfig: {topology: {rack: a}}", "map[rack:a]"},
		{tracking + "pools: []\nhosts: {name: nas, address: 192.0.2.10, pools: {name: tank, zone: a}}", "map[]"},
	} {
		if got := fmt.Sprint(load(t, podOfKind(t, validChart(t, c.values), "DaemonSet")).Topology); got != c.want {
			t.Errorf("%s: got %s, want %s", c.values, got, c.want)
		}
	}
}
