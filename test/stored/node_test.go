package stored

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/ephemeral"
	"github.com/tarn-csi/tarn/pkg/node/follow"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestANodeFindsItsMounts(t *testing.T) {
	since(t, "0.1.0", func(f fixture) {
		store := stagerecord.Store{Dir: f.path("state/node")}
		for _, want := range []struct{ id, pod, kind, fsType, share, iqn, serial, initiator string }{
			{id: files, pod: "pvc-files", kind: "mount", fsType: "nfs", share: "/srv/stored/tank/csi/pvc-files"},
			{disk, "pvc-disk", "mount", "ext4", "", names + f.uuid(disk), f.uuid(disk), names + "node:worker-1"},
			{block, "pvc-block", "block", "", "", names + f.uuid(block), f.uuid(block), names + "node:worker-1"},
		} {
			s := must(store.ReadStage(want.id, "/srv/stored/pods/"+want.pod+"/staging"))
			p := must(store.ReadPublish(want.id, "/srv/stored/pods/"+want.pod+"/mount"))
			if s == nil || p == nil {
				f.Fatalf("%s has the records %v and %v", want.id, s, p)
			}
			f.same("stage", []string{s.Type, s.FSType, s.Target.Share, s.Target.IQN, s.Target.Serial, s.Target.Initiator},
				[]string{want.kind, want.fsType, want.share, want.iqn, want.serial, want.initiator})
			f.same("publication", []any{p.Type, p.FSType, p.Mode, p.ReadOnly}, []any{want.kind, want.fsType, volume.SingleNodeWriter, false})
			if s.Kind() == volume.Disk {
				f.same("device", []any{s.Major, s.Minor, s.Boot}, []any{8, p.Minor, p.Boot})
			}
		}
		rig.Must(f, store.MarkOlderStages())
		f.same("formatted disks", []bool{must(store.WasFormatted(f.uuid(disk))), must(store.WasFormatted(f.uuid(block)))}, []bool{true, false})

		ids, _, err := ephemeral.Volumes(f.path("state/ephemeral"))
		rig.Must(f, err)
		f.same("ephemeral volumes", ids, map[string]bool{"tank/ephemeral-csi-scratch": true})
	})
}

func TestANodeKnowsWhereItsPoolWas(t *testing.T) {
	since(t, "0.4.0", func(f fixture) {
		last := follow.Open(f.path("state/locations.json"), nil, quiet.Logger()).Locations()[directory.Key{Pool: "tank", Protocol: volume.ISCSI}]
		if got := last.Report.Addresses; len(got) != 1 || got[0] != "192.0.2.10:3260" {
			f.Errorf("the pool was at %v", got)
		}
	})
}
