package assemble

import (
	"errors"
	"testing"
	"testing/fstest"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
)

func TestOnlyThePoolOfTheClusterIsGuarded(t *testing.T) {
	cluster := &ha.Cluster{Pool: "tank", Hosts: []ha.Host{{Name: "a", Disks: []string{"/dev/vda"}}, {Name: "b"}}}
	root := fstest.MapFS{"proc/spl/kstat/zfs/tank/state": {}}
	pools := []pool.Config{{Name: "fast", Parent: "tank/csi"}, {Name: "tank", Parent: "tank2/csi"}}
	if err := markFailover(pools, cluster, "witness", root); err == nil || pools[0].Failover != nil {
		t.Errorf("the witness has %+v, %v", pools, err)
	}
	if err := markFailover(pools, cluster, "a", root); err != nil || pools[0].Failover == nil || pools[1].Failover != nil {
		t.Fatalf("the host has %+v, %v", pools, err)
	}
	if err := pools[0].Failover.CheckImport(); !errors.Is(err, ha.ErrBypassed) {
		t.Errorf("an import without DRBD returns %v", err)
	}
}
