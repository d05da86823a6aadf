package publish_test

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/orphan"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// A volume with an unreadable property keeps its export across a restart until it is unpublished.
func TestUnreadableVolumeKeepsItsExport(t *testing.T) {
	for _, property := range []string{"tarn:name", "tarn:uuid", "tarn:request", "tarn:node.worker-a"} {
		t.Run(property, func(t *testing.T) {
			rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
				for name, node := range map[string]string{"v": rig.NodeA, "w": rig.NodeB} {
					e.MustPublish(rig.To(e.MustCreate(rig.Request(name, protocol)), node))
					rig.Must(t, e.Pool.Put(rig.Parent+"/"+name, property, "two\nlines"))
				}
				both := e.Opened()
				if list, words := e.Orphans(); len(orphan.Removable(list)) > 0 {
					t.Errorf("removable orphans: %q", words)
				}
				e.Start()
				e.WantOpened(both...)
				rig.WantKind(t, e.Delete(t.Context(), "tank/v"), fault.Precondition, "published to worker-a")
				rig.Must(t, e.Unpublish(t.Context(), "tank/v", rig.NodeA))
				e.WantOpened(both[1])
				rig.Must(t, e.Delete(t.Context(), "tank/v"))
				e.DiscardDamaged(property)
				e.WantDatasets("w")
			})
		})
	}
}

func TestSourceWithoutABlockSizeIsRefused(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", "iscsi"))
	rig.Must(t, e.Pool.Put(rig.Parent+"/v", "tarn:request", `{"parameters":{"pool":"tank","protocol":"iscsi","fsType":"ext4","thin":"true"}}`))
	e.MustSnapshot("s", v.ID)
	for _, s := range []volume.Source{rig.OfVolume(v.ID), rig.OfSnapshot("tank/v@s")} {
		_, err := e.Create(t.Context(), rig.From(rig.Request("c", "iscsi"), s))
		rig.WantKind(t, err, fault.Precondition, "tarn:request", "zfs.volblocksize")
	}
	e.MustPublish(rig.To(v, rig.NodeA))
}
