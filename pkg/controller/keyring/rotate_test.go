package keyring_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakekms"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestKeysRewrapFollowsARotation(t *testing.T) {
	h := rig.NewKeyedHost(t)
	key := h.Pool.KeyOf(rig.Parent + "/c")
	h.Plugin.Rotate()
	h.WantStates("outdated outdated outdated outdated")
	h.WantKeyAction(keyring.Rewrap, "tank/c", "rewrapped rewrapped rewrapped")
	h.WantKeyAction(keyring.Rewrap, "", "unchanged unchanged unchanged rewrapped")
	if !bytes.Equal(key, h.Pool.KeyOf(rig.Parent+"/c")) {
		t.Error("the ZFS key has changed")
	}
	h.WantKeysVerified()

	status := h.WantStates("current current current current")
	list, err := h.Observer().Inventory(t.Context())
	rig.Must(t, err)
	if a, c := status.Volumes[0], status.Volumes[2]; !a.Deleted || c.EncryptionRoot != a.Dataset || c.KeyID != h.Plugin.KeyID() || list[0].KMS != "local" || list[2].KMS != "" {
		t.Errorf("the keys are %+v and %+v, and the volumes %+v", a, c, list)
	}
}

// This follows "What deletion destroys" in docs/security.md.
func TestARotationOmitsAVolumeOnlyAfterItHasLeftTheTrash(t *testing.T) {
	e := rig.New(t)
	p := e.AddKMS("a")
	v := e.MustCreate(rig.KeptFor7d(rig.Encrypted("v", "nfs")))
	rig.Must(t, e.Delete(t.Context(), v.ID))
	p.Rotate()
	e.WantKeyAction(keyring.Rewrap, "", "rewrapped")

	rig.Must(t, e.Trash().Discard(t.Context(), e.Trashed("v")))
	e.WantTrash()
	if status, err := e.Keys().Status(t.Context()); err != nil || len(status.Volumes) > 0 {
		t.Fatalf("the keys are %+v, and the error is %v", status.Volumes, err)
	}
	p.Rotate()
	e.WantKeyAction(keyring.Rewrap, "", "")
}

func TestKeysRekeyUpdatesAllSharersAndRemovesOldParts(t *testing.T) {
	h := rig.NewKeyedHost(t)
	h.Plugin.Set(fakekms.Behavior{Annotations: map[string][]byte{"big.example.com": make([]byte, 4000)}})
	key := h.Pool.KeyOf(rig.Parent + "/c")
	h.WantKeyAction(keyring.Rekey, "tank/a", "rekeyed rekeyed rekeyed")
	h.WantKeyAction(keyring.Rekey, "tank/c", "rekeyed rekeyed rekeyed") // two large keys need parts
	if bytes.Equal(key, h.Pool.KeyOf(rig.Parent+"/c")) {
		t.Error("the ZFS key has not changed")
	}
	h.WantKeysVerified()
	backups, err := h.Keys().Export(t.Context())
	rig.Must(t, err)
	for _, b := range backups {
		if len(b.Properties) != 1 {
			t.Errorf("%s has %d key properties", b.Dataset, len(b.Properties))
		}
	}
}

func TestKeysRekeyKeepsAVolumeLocked(t *testing.T) {
	h := rig.NewKeyedHost(t)
	v := h.MustCreate(rig.With(rig.KeyedRequest("z", ""), "relock", "onUnpublish"))
	h.MustPublish(rig.To(v, rig.NodeA))
	rig.Must(t, h.Unpublish(t.Context(), v.ID, rig.NodeA))
	h.WantKeyAction(keyring.Rekey, v.ID, "rekeyed")
	if !h.WantStates("current current current current current").Volumes[4].Locked {
		t.Error("the volume is unlocked")
	}
	h.MustPublish(rig.To(v, rig.NodeA))
}

// delayedChange makes ChangeKey fail, and lets the test complete the change later.
type delayedChange struct {
	pool.ZFS
	root string
	key  []byte
}

func (d *delayedChange) ChangeKey(_ context.Context, root string, key []byte) error {
	d.root, d.key = root, bytes.Clone(key)
	return errors.New("the process was killed")
}

func TestKeysSurviveALateChangeOfAKilledProcess(t *testing.T) {
	for _, action := range []keyring.Action{keyring.Rewrap, keyring.Rekey} {
		h := rig.NewKeyedHost(t)
		delayed := &delayedChange{ZFS: h.Config.ZFS}
		h.Config.ZFS = delayed
		h.Start()
		h.WantKeyAction(keyring.Rekey, "tank/c", "failed failed failed")
		h.WantStates("rekeying rekeying rekeying current")
		h.WantKeysVerified()
		h.Config.ZFS = delayed.ZFS
		h.Start()
		h.KeyAction(action, "tank/c")
		rig.Must(t, delayed.ZFS.ChangeKey(t.Context(), delayed.root, delayed.key))
		h.WantStates("current current current current")
		h.WantKeysVerified()
	}
}

// hookedChange calls a function before each ChangeKey.
type hookedChange struct {
	pool.ZFS
	before func()
}

func (h hookedChange) ChangeKey(ctx context.Context, root string, key []byte) error {
	h.before()
	return h.ZFS.ChangeKey(ctx, root, key)
}

func TestKeysRekeyMakesACloneWait(t *testing.T) {
	h := rig.NewKeyedHost(t)
	var cloneErr error
	cloned := make(chan struct{})
	h.Config.ZFS = hookedChange{h.Config.ZFS, func() {
		go func() {
			defer close(cloned)
			_, cloneErr = h.Create(t.Context(), rig.KeyedRequest("d", "tank/c"))
		}()
		select {
		case <-cloned:
			t.Error("the clone did not wait for the rekey")
		case <-time.After(200 * time.Millisecond):
		}
	}}
	h.Start()
	h.WantKeyAction(keyring.Rekey, "tank/c", "rekeyed rekeyed rekeyed")
	<-cloned
	rig.Must(t, cloneErr)
	h.WantStates("current current current current current")
	h.WantKeysVerified()
}

func TestKeysAreNotChangedByABadKMS(t *testing.T) {
	h := rig.NewKeyedHost(t)
	for want, behavior := range map[string]fakekms.Behavior{"sealed": {Healthz: "sealed"}, "ZFS rejects": {WrongPlaintext: true}} {
		h.Plugin.Set(behavior)
		for _, action := range []keyring.Action{keyring.Verify, keyring.Rewrap, keyring.Rekey} {
			want := want
			if action == keyring.Rekey && behavior.WrongPlaintext {
				want = "a different key" // a rekey does not need the old key, so it fails at the new one
			}
			if errs := h.WantKeyAction(action, "tank/other", "failed"); !strings.Contains(errs, want) {
				t.Errorf("%s: %q lacks %q", action, errs, want)
			}
		}
	}
	h.Plugin.Set(fakekms.Behavior{})
	h.WantKeysVerified()
}

func TestKeysAreRestoredFromAnExportOrAClone(t *testing.T) {
	h := rig.NewKeyedHost(t)
	backups, err := h.Keys().Export(t.Context())
	rig.Must(t, err)
	for _, name := range []string{"/c", "/other"} {
		rig.Must(t, h.Pool.Inherit(t.Context(), rig.Parent+name, volume.PropKey))
	}
	h.WantStates("current current damaged damaged")
	_, err = h.Keys().Export(t.Context())
	rig.WantKind(t, err, fault.Precondition, "/other")
	h.WantKeyAction(keyring.Verify, "", "verified verified failed failed")
	h.WantKeyAction(keyring.Rewrap, "", "rewrapped rewrapped rewrapped failed")
	for name, value := range backups[3].Properties {
		rig.Must(t, h.Pool.Set(t.Context(), backups[3].Dataset, zfs.Setting{Name: name, Value: value}))
	}
	h.WantKeysVerified()
}

func TestKeysRefusals(t *testing.T) {
	h := rig.NewKeyedHost(t)
	for _, id := range []string{"", "plain", "tank/plain", "tank/missing", "missing/c"} {
		_, err := h.Keys().Manage(t.Context(), keyring.Request{Action: keyring.Rekey, Volume: id}, nil)
		rig.WantKind(t, err, fault.NotFound, "tarn keys status")
	}
	second, err := controller.New(h.Config)
	rig.Must(t, err)
	_, err = second.Keys().Manage(t.Context(), keyring.Request{Action: keyring.Rekey, Volume: "tank/c"}, nil)
	rig.WantKind(t, err, fault.Unavailable, "another process")
}

func TestKeysAcceptTheNamesThatKubectlShows(t *testing.T) {
	h := rig.NewKeyedHost(t)
	claim := func(name string) {
		h.MustCreate(rig.Encrypted(name, "nfs", "csi.storage.k8s.io/pvc/name", "data", "csi.storage.k8s.io/pvc/namespace", "shop"))
	}
	claim("pvc-1")
	for _, name := range []string{"pvc-1", "shop/data", rig.Parent + "/pvc-1"} {
		h.WantKeyAction(keyring.Verify, name, "verified")
	}
	claim("pvc-2")
	_, err := h.Keys().Manage(t.Context(), keyring.Request{Action: keyring.Rekey, Volume: "shop/data"}, nil)
	rig.WantKind(t, err, fault.Invalid, "tank/pvc-1, tank/pvc-2")
}

func TestVerifyFollowsDeletionsAfterItsListing(t *testing.T) {
	h := rig.NewKeyedHost(t)
	h.MustCreate(rig.KeyedRequest("d", "tank/c"))
	list, err := h.Keys().Manage(t.Context(), keyring.Request{Action: keyring.Verify, All: true}, func(admin.Progress) {
		// The first deletion destroys a dataset, and the second renames one.
		rig.Must(t, errors.Join(h.Delete(t.Context(), "tank/other"), h.Delete(t.Context(), "tank/c")))
	})
	rig.Must(t, err)
	var got []string
	for _, o := range list {
		got = append(got, o.Volume+" "+o.Result)
	}
	if want := []string{"tank/a verified", "tank/b verified", "tank/c verified", "tank/d verified"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// failingCheck makes `zfs load-key -n` fail without an answer.
type failingCheck struct{ pool.ZFS }

func (failingCheck) CheckKey(context.Context, string, []byte) error { return rig.ErrKilled }

func TestRekeyDoesNotGiveUpOnAKeyThatItCannotCheck(t *testing.T) {
	h := rig.NewKeyedHost(t)
	key := h.Pool.KeyOf(rig.Parent + "/other")
	h.Config.ZFS = failingCheck{h.Config.ZFS}
	h.Start()
	h.WantKeyAction(keyring.Rekey, "tank/other", "failed")
	if !bytes.Equal(key, h.Pool.KeyOf(rig.Parent+"/other")) {
		t.Error("the ZFS key has changed")
	}
}

func TestRekeyRefusesAVolumeThatWasRecreatedMeanwhile(t *testing.T) {
	h := rig.NewKeyedHost(t)
	list, err := h.Keys().Manage(t.Context(), keyring.Request{Action: keyring.Rekey, Volume: "tank/other"}, func(admin.Progress) {
		rig.Must(t, h.Delete(t.Context(), "tank/other"))
		h.MustCreate(rig.KeyedRequest("other", ""))
	})
	if err != nil || !strings.Contains(list[0].Error, "was replaced") {
		t.Errorf("got %+v, %v", list, err)
	}
}

func TestALongRecordIsReplacedAtomically(t *testing.T) {
	for cut, done := 0, false; !done; cut++ {
		e := rig.New(t)
		e.AddKMS("a").Set(fakekms.Behavior{Annotations: map[string][]byte{"big.example.com": make([]byte, 10000)}})
		v := e.MustCreate(rig.Encrypted("v", "nfs"))
		e.Pool.CutAfter(cut, rig.ErrKilled)
		list, err := e.Keys().Manage(t.Context(), keyring.Request{Action: keyring.Rekey, Volume: v.ID}, func(admin.Progress) {})
		done = err == nil && list[0].Error == ""
		e.Pool.Heal()
		e.PowerCycle()
		e.WantKeyLoaded("v", true)
	}
}

func TestImportKeepsTheKeyOfAnInterruptedRekey(t *testing.T) {
	h := rig.NewKeyedHost(t)
	backups, err := h.Keys().Export(t.Context())
	rig.Must(t, err)
	delayed := &delayedChange{ZFS: h.Config.ZFS}
	h.Config.ZFS = delayed
	h.Start()
	h.WantKeyAction(keyring.Rekey, "tank/other", "failed")
	_, err = h.Keys().Import(t.Context(), "tank/other", backups)
	rig.Must(t, err)
	rig.Must(t, delayed.ZFS.ChangeKey(t.Context(), delayed.root, delayed.key))
	h.WantKeysVerified()
}
