package localaccess_test

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestALocalDatasetLosesItsSnapshotDirectory(t *testing.T) {
	const dataset = rig.Parent + "/near"
	for name, c := range map[string]struct {
		isOldZFS                  bool
		localAccess, chosen, want string
	}{
		"local":          {localAccess: "true", want: "disabled"},
		"on the network": {localAccess: "false", want: "hidden"},
		"OpenZFS 2.2":    {localAccess: "true", isOldZFS: true, want: "hidden"},
		"chosen":         {localAccess: "true", chosen: "hidden", want: "hidden"},
	} {
		h := newHost(t)
		h.local.CanDisableSnapdir = func() (bool, error) { return !c.isOldZFS, nil }
		v := h.create(volume.NFS, "localAccess", c.localAccess)
		if c.chosen != "" {
			rig.Must(t, h.ZFS().Set(t.Context(), dataset, zfs.Setting{Name: "snapdir", Value: c.chosen}))
			rig.Must(t, h.Reconcile(t.Context()))
		}
		h.MustPublish(rig.To(v, rig.NodeA))
		d, err := h.ZFS().Get(t.Context(), dataset)
		if got, _ := d.Value("snapdir"); err != nil || got != c.want {
			t.Errorf("%s: snapdir is %q, want %q: %v", name, got, c.want, err)
		}
	}
}
