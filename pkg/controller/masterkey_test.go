package controller_test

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
	"github.com/tarn-csi/tarn/pkg/volume"
)

// restartManaged starts a service whose key comes from a Secret. A nil key is a missing Secret.
func (e *env) restartManaged(key chap.Key) {
	e.cfg.ManagedKey, e.cfg.MasterKey = true, nil
	e.start()
	if key != nil {
		e.Publisher().SetMasterKey(key)
		must(e.t, e.Reconcile(e.t.Context()))
	}
}

func (e *env) wantEarlierKeyUser(want string) {
	e.t.Helper()
	if got, err := e.Publisher().EarlierKeyUser(e.t.Context()); got != want || err != nil {
		e.t.Fatalf("the user of an earlier key is %q, %v; want %q", got, err, want)
	}
}

func TestMasterKeyIsRecordedBeforeItsFirstUse(t *testing.T) {
	e := newEnv(t)
	key := e.cfg.MasterKey
	e.restartManaged(nil)
	e.publish(to(e.create(request("files", "nfs")), nodeA))
	disk := e.create(request("disk", "iscsi"))
	if _, err := e.Publish(t.Context(), to(disk, nodeA)); !errors.Is(err, fault.Unavailable) {
		t.Fatalf("a publish without a key: %v", err)
	}
	e.wantEarlierKeyUser("") // the refused publish left no record
	e.restartManaged(key)
	e.wantEarlierKeyUser("tank")
	e.publish(to(disk, nodeA))
}

func TestMasterKeyOfPublishedVolumesIsProtected(t *testing.T) {
	e := newEnv(t) // records no fingerprint, like older versions
	key, other := e.cfg.MasterKey, chap.Key(strings.Repeat("o", chap.KeySize))
	disk := e.create(request("disk", "iscsi"))
	e.publish(to(disk, nodeA))
	e.wantEarlierKeyUser("tank")
	before := e.opened()
	for _, k := range []chap.Key{nil, key, other} {
		e.restartManaged(k)
		if _, err := e.Publish(t.Context(), to(disk, nodeA)); (err == nil) != slices.Equal(k, key) || !slices.Equal(before, e.opened()) {
			t.Fatalf("key %q: %v; the exports are %q", k.Hex(), err, e.opened())
		}
	}
	if err := e.Publisher().MasterKeyError(); !errors.Is(err, fault.Precondition) {
		t.Fatalf("another key: %v", err)
	}
	// The key can be rotated once nothing is published.
	must(t, e.Unpublish(t.Context(), disk.ID, nodeA))
	must(t, e.Reconcile(t.Context()))
	must(t, e.Publisher().MasterKeyError())
	e.publish(to(disk, nodeA))
}

func TestMasterKeyOfSharedVolumeCanBeReplaced(t *testing.T) {
	e := newEnv(t)
	e.restartManaged(e.cfg.MasterKey)
	disk := e.create(request("disk", "iscsi"))
	for _, node := range []string{nodeA, nodeB} {
		e.publish(publish.Request{VolumeID: disk.ID, NodeID: node, Capability: asBlock(volume.MultiNodeMultiWriter)})
	}
	e.restartManaged(chap.Key(strings.Repeat("o", chap.KeySize)))
	// The target cannot be rebuilt for the remaining node, so the administrator must decide.
	if err := e.Unpublish(t.Context(), disk.ID, nodeA); err == nil {
		t.Fatal("the target was rebuilt with another key")
	}
	must(t, e.cfg.ZFS.Inherit(t.Context(), parent, volume.PropMasterKey))
	must(t, e.Reconcile(t.Context()))
	must(t, e.Unpublish(t.Context(), disk.ID, nodeA))
}

func TestMasterKeyWaitsForAbsentPools(t *testing.T) {
	for mode, waits := range map[chap.Mode]bool{chap.Derived: true, chap.None: false} {
		e := newEnv(t, func(c *controller.Config) {
			c.Pools = append(c.Pools, pool.Config{Name: "absent", Parent: "absent/csi", CHAP: mode})
		})
		if _, err := e.Publisher().EarlierKeyUser(t.Context()); (err != nil) != waits {
			t.Errorf("chap: %s: %v", mode, err)
		}
	}
}
