package backup

import (
	"testing"

	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestRestoredDiskTakesItsSyncFromItsNextWriter(t *testing.T) {
	for parent, wasOnNetwork := range map[string]bool{"always": false, "standard": true, "disabled": false} {
		h := newHost(t)
		if v := h.create("a", iscsi, "localAccess", "true"); wasOnNetwork {
			h.MustPublish(rig.To(v, rig.NodeA))
		}
		h.run().ok()
		h = h.replacement()
		rig.Must(t, h.Pool.Put(rig.Parent, "sync", parent))
		h.restore(RestoreRequest{Scope: named("shop/a")}).ok()
		wantEqual(t, "the own sync", h.OwnProperties("a", "sync")["sync"], map[string]string{"disabled": "always"}[parent])
		wantEqual(t, "localAccess", h.volume("a").Policy.LocalAccess, true)
	}
}
