package publish_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// restartManaged starts a service whose key comes from a Secret. A nil key is a missing Secret.
func restartManaged(e *rig.Env, key chap.Key) {
	e.Config.ManagedKey, e.Config.MasterKey = true, nil
	e.Start()
	if key != nil {
		e.Publisher().SetMasterKey(key)
		rig.Must(e.T, e.Reconcile(e.T.Context()))
	}
}

func wantEarlierKeyUser(e *rig.Env, want string) {
	e.T.Helper()
	if got, err := e.Publisher().EarlierKeyUser(e.T.Context()); got != want || err != nil {
		e.T.Fatalf("the user of an earlier key is %q, %v; want %q", got, err, want)
	}
}

func TestMasterKeyIsRecordedBeforeItsFirstUse(t *testing.T) {
	e := rig.New(t)
	key := e.Config.MasterKey
	restartManaged(e, nil)
	e.MustPublish(rig.To(e.MustCreate(rig.Request("files", "nfs")), rig.NodeA))
	disk := e.MustCreate(rig.Request("disk", "iscsi"))
	if _, err := e.Publish(t.Context(), rig.To(disk, rig.NodeA)); !errors.Is(err, fault.Unavailable) {
		t.Fatalf("a publish without a key: %v", err)
	}
	wantEarlierKeyUser(e, "") // the refused publish left no record
	restartManaged(e, key)
	wantEarlierKeyUser(e, "tank")
	e.MustPublish(rig.To(disk, rig.NodeA))
}

func TestMasterKeyOfPublishedVolumesIsProtected(t *testing.T) {
	e := rig.New(t) // records no fingerprint of a Secret
	key, other := e.Config.MasterKey, chap.Key(strings.Repeat("o", chap.KeySize))
	disk := e.MustCreate(rig.Request("disk", "iscsi"))
	e.MustPublish(rig.To(disk, rig.NodeA))
	wantEarlierKeyUser(e, "tank")
	before := e.Opened()
	for _, k := range []chap.Key{nil, key, other} {
		restartManaged(e, k)
		if _, err := e.Publish(t.Context(), rig.To(disk, rig.NodeA)); (err == nil) != slices.Equal(k, key) || !slices.Equal(before, e.Opened()) {
			t.Fatalf("key %q: %v; the exports are %q", k.Hex(), err, e.Opened())
		}
	}
	if err := e.Publisher().MasterKeyError(); !errors.Is(err, fault.Precondition) {
		t.Fatalf("another key: %v", err)
	}
	// The key can be rotated once nothing is published.
	rig.Must(t, e.Unpublish(t.Context(), disk.ID, rig.NodeA))
	rig.Must(t, e.Reconcile(t.Context()))
	rig.Must(t, e.Publisher().MasterKeyError())
	e.MustPublish(rig.To(disk, rig.NodeA))
}

func TestMasterKeyOfSharedVolumeCanBeReplaced(t *testing.T) {
	e := rig.New(t)
	restartManaged(e, e.Config.MasterKey)
	disk := e.MustCreate(rig.Request("disk", "iscsi"))
	for _, node := range []string{rig.NodeA, rig.NodeB} {
		e.MustPublish(publish.Request{VolumeID: disk.ID, NodeID: node, Capability: rig.AsBlock(volume.MultiNodeMultiWriter)})
	}
	restartManaged(e, chap.Key(strings.Repeat("o", chap.KeySize)))
	// The target cannot be rebuilt for the remaining node, so the administrator must decide.
	if err := e.Unpublish(t.Context(), disk.ID, rig.NodeA); err == nil {
		t.Fatal("the target was rebuilt with another key")
	}
	rig.Must(t, e.Config.ZFS.Inherit(t.Context(), rig.Parent, volume.PropMasterKey))
	rig.Must(t, e.Reconcile(t.Context()))
	rig.Must(t, e.Unpublish(t.Context(), disk.ID, rig.NodeA))
}

func TestMasterKeyWaitsForAbsentPools(t *testing.T) {
	for mode, waits := range map[volume.CHAPMode]bool{volume.CHAPDerived: true, volume.CHAPNone: false} {
		e := rig.New(t, func(c *controller.Config) {
			c.Pools = append(c.Pools, pool.Config{Name: "absent", Parent: "absent/csi", CHAP: mode})
		})
		if _, err := e.Publisher().EarlierKeyUser(t.Context()); (err != nil) != waits {
			t.Errorf("chap: %s: %v", mode, err)
		}
	}
}

func TestRequireMasterKey(t *testing.T) {
	key := chap.Key(strings.Repeat("k", chap.KeySize))
	both := []string{volume.NFS, volume.ISCSI}
	for name, c := range map[string]struct {
		mode      volume.CHAPMode
		protocols []string
		key       chap.Key
		managed   bool
		refused   bool
	}{
		"no key":                   {mode: volume.CHAPDerived, protocols: both, refused: true},
		"no key and only iSCSI":    {mode: volume.CHAPDerived, protocols: []string{volume.ISCSI}, refused: true},
		"no key and only NFS":      {mode: volume.CHAPDerived, protocols: []string{volume.NFS}},
		"a configured key":         {mode: volume.CHAPDerived, protocols: both, key: key},
		"a key that arrives later": {mode: volume.CHAPDerived, protocols: both, managed: true},
		"passwords from Secrets":   {mode: volume.CHAPSecrets, protocols: both},
		"no CHAP":                  {mode: volume.CHAPNone, protocols: both},
	} {
		t.Run(name, func(t *testing.T) {
			e := rig.New(t, rig.SecondPool, func(cfg *controller.Config) {
				cfg.Pools[0].CHAP, cfg.Pools[1].CHAP = volume.CHAPNone, c.mode
				cfg.MasterKey, cfg.ManagedKey, cfg.Exporters = c.key, c.managed, map[string]export.Exporter{}
				for _, protocol := range c.protocols {
					cfg.Exporters[protocol] = rig.NopExporter{}
				}
			})
			err := e.Publisher().RequireMasterKey()
			if c.refused {
				rig.WantKind(t, err, fault.Invalid, `pool "other"`, "no master key")
			} else {
				rig.Must(t, err)
			}
		})
	}
}
