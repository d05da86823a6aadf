package health_test

import (
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestBackupsAreListedButAreNoCondition(t *testing.T) {
	e := rig.New(t, func(c *controller.Config) { c.BackupTargets = []string{"offsite"} })
	v := e.MustCreate(rig.With(rig.Request("v", volume.NFS), "backup", "offsite"))
	_, r, err := e.Pools().Load(t.Context(), volume.ID{Pool: "tank", Component: "v"}, pool.OnlyUsable)
	rig.Must(t, err)
	longAgo := time.Unix(1, 0)
	mark, err := r.BackupSetting(longAgo, record.MissedBackup{})
	rig.Must(t, err)
	rig.Must(t, e.ZFS().Set(t.Context(), r.Dataset.Name, mark))
	if b := wantInventory(e, "tank/v none ")[0].Backup; b.Target != "offsite" || !b.Last.Equal(longAgo) || b.Since.IsZero() || b.IntervalSeconds != 86400 {
		t.Errorf("got %+v", b)
	}
	e.WantHealth(v.ID)

	rig.Must(t, e.ZFS().Set(t.Context(), r.Dataset.Name, zfs.Setting{Name: volume.PropPolicy, Value: "{"}))
	if b := wantInventory(e, "tank/v none ")[0].Backup; b.PolicyError == "" {
		t.Errorf("a damaged policy gives %+v", b)
	}
	e.WantHealth(v.ID)
}
