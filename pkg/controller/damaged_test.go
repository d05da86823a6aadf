package controller_test

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/orphan"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// A volume with an unreadable property keeps its export across a restart until it is unpublished.
func TestUnreadableVolumeKeepsItsExport(t *testing.T) {
	for _, property := range []string{"tarn:name", "tarn:uuid", "tarn:request", "tarn:node.worker-a"} {
		t.Run(property, func(t *testing.T) {
			eachProtocol(t, func(t *testing.T, e *env, protocol string) {
				for name, node := range map[string]string{"v": nodeA, "w": nodeB} {
					e.publish(to(e.create(request(name, protocol)), node))
					must(t, e.Pool.Put(parent+"/"+name, property, "two\nlines"))
				}
				both := e.opened()
				if list, words := e.orphans(); len(orphan.Removable(list)) > 0 {
					t.Errorf("removable orphans: %q", words)
				}
				e.start()
				e.wantOpened(both...)
				wantKind(t, e.Delete(t.Context(), "tank/v"), fault.Precondition, "published to worker-a")
				must(t, e.Unpublish(t.Context(), "tank/v", nodeA))
				e.wantOpened(both[1])
				must(t, e.Delete(t.Context(), "tank/v"))
				e.discardDamaged(property)
				e.wantDatasets("w")
			})
		})
	}
}

func TestSourceWithoutABlockSizeIsRefused(t *testing.T) {
	e := newEnv(t)
	v := e.create(request("v", "iscsi"))
	must(t, e.Pool.Put(parent+"/v", "tarn:request", `{"parameters":{"pool":"tank","protocol":"iscsi","fsType":"ext4","thin":"true"}}`))
	e.snapshot("s", v.ID)
	for _, s := range []volume.Source{ofVolume(v.ID), ofSnapshot("tank/v@s")} {
		_, err := e.Create(t.Context(), from(request("c", "iscsi"), s))
		wantKind(t, err, fault.Precondition, "tarn:request", "zfs.volblocksize")
	}
	e.publish(to(v, nodeA))
}
