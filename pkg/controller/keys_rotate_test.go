package controller_test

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
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/kms"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
	"github.com/tarn-csi/tarn/test/fake/fakekms"
)

// keyedHost has an unencrypted volume, the encrypted volume "other", and a chain of encrypted
// clones: a, b and c. Of this chain, only c is not deleted.
type keyedHost struct {
	*env
	plugin *fakekms.Plugin
}

func newKeyedHost(t *testing.T) keyedHost {
	plugin := fakekms.Start(t)
	h := keyedHost{newEnv(t, func(c *controller.Config) {
		c.KMS, c.Operation = kms.Clients{plugin.Client(t, "local", time.Minute)}, time.Minute
	}), plugin}
	h.create(request("plain", volume.NFS))
	for _, pair := range [][2]string{{"other", ""}, {"a", ""}, {"b", "tank/a"}, {"c", "tank/b"}} {
		h.create(keyedRequest(pair[0], pair[1]))
	}
	must(t, errors.Join(h.Delete(t.Context(), "tank/a"), h.Delete(t.Context(), "tank/b")))
	return h
}

func keyedRequest(name, source string) provision.CreateRequest {
	r := with(request(name, volume.NFS), "encryption", "on")
	r.Source.VolumeID = source
	return r
}

// manage runs an action for one volume or for all, and returns the results and the errors.
func (h keyedHost) manage(action keyring.Action, id string) (results, errs string) {
	h.t.Helper()
	return h.run(keyring.Request{Action: action, Volume: id, All: id == ""})
}

func (e *env) run(r keyring.Request) (results, errs string) {
	e.t.Helper()
	list, err := e.Keys().Manage(e.t.Context(), r, func(admin.Progress) {})
	must(e.t, err)
	for _, o := range list {
		results, errs = results+" "+o.Result, errs+o.Error
	}
	return strings.TrimSpace(results), errs
}

func (h keyedHost) want(action keyring.Action, id, want string) (errs string) {
	h.t.Helper()
	got, errs := h.manage(action, id)
	if got != want {
		h.t.Fatalf("%s %s: got %q, want %q: %s", action, id, got, want, errs)
	}
	return errs
}

func (h keyedHost) wantVerified() {
	h.t.Helper()
	if _, errs := h.manage(keyring.Verify, ""); errs != "" {
		h.t.Fatal(errs)
	}
}

func (h keyedHost) wantStates(want string) keyring.Status {
	h.t.Helper()
	status, err := h.Keys().Status(h.t.Context())
	must(h.t, err)
	var got []string
	for _, e := range status.Volumes {
		got = append(got, e.State)
	}
	if !slices.Equal(got, strings.Fields(want)) {
		h.t.Fatalf("the states are %q, want %q", got, want)
	}
	return status
}

func TestKeysRewrapFollowsARotation(t *testing.T) {
	h := newKeyedHost(t)
	key := h.Pool.KeyOf(parent + "/c")
	h.plugin.Rotate()
	h.wantStates("outdated outdated outdated outdated")
	h.want(keyring.Rewrap, "tank/c", "rewrapped rewrapped rewrapped")
	h.want(keyring.Rewrap, "", "unchanged unchanged unchanged rewrapped")
	if !bytes.Equal(key, h.Pool.KeyOf(parent+"/c")) {
		t.Error("the ZFS key has changed")
	}
	h.wantVerified()

	status := h.wantStates("current current current current")
	list, err := h.Observer().Inventory(t.Context())
	must(t, err)
	if a, c := status.Volumes[0], status.Volumes[2]; !a.Deleted || c.EncryptionRoot != a.Dataset || c.KeyID != h.plugin.KeyID() || list[0].KMS != "local" || list[2].KMS != "" {
		t.Errorf("the keys are %+v and %+v, and the volumes %+v", a, c, list)
	}
}

func TestKeysRekeyUpdatesAllSharersAndRemovesOldParts(t *testing.T) {
	h := newKeyedHost(t)
	h.plugin.Set(fakekms.Behavior{Annotations: map[string][]byte{"big.example.com": make([]byte, 4000)}})
	key := h.Pool.KeyOf(parent + "/c")
	h.want(keyring.Rekey, "tank/a", "rekeyed rekeyed rekeyed")
	h.want(keyring.Rekey, "tank/c", "rekeyed rekeyed rekeyed") // two large keys need parts
	if bytes.Equal(key, h.Pool.KeyOf(parent+"/c")) {
		t.Error("the ZFS key has not changed")
	}
	h.wantVerified()
	backups, err := h.Keys().Export(t.Context())
	must(t, err)
	for _, b := range backups {
		if len(b.Properties) != 1 {
			t.Errorf("%s has %d key properties", b.Dataset, len(b.Properties))
		}
	}
}

func TestKeysRekeyKeepsAVolumeLocked(t *testing.T) {
	h := newKeyedHost(t)
	v := h.create(with(keyedRequest("z", ""), "relock", "onUnpublish"))
	h.publish(to(v, nodeA))
	must(t, h.Unpublish(t.Context(), v.ID, nodeA))
	h.want(keyring.Rekey, v.ID, "rekeyed")
	if !h.wantStates("current current current current current").Volumes[4].Locked {
		t.Error("the volume is unlocked")
	}
	h.publish(to(v, nodeA))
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
		h := newKeyedHost(t)
		delayed := &delayedChange{ZFS: h.cfg.ZFS}
		h.cfg.ZFS = delayed
		h.start()
		h.want(keyring.Rekey, "tank/c", "failed failed failed")
		h.wantStates("rekeying rekeying rekeying current")
		h.wantVerified()
		h.cfg.ZFS = delayed.ZFS
		h.start()
		h.manage(action, "tank/c")
		must(t, delayed.ZFS.ChangeKey(t.Context(), delayed.root, delayed.key))
		h.wantStates("current current current current")
		h.wantVerified()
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
	h := newKeyedHost(t)
	var cloneErr error
	cloned := make(chan struct{})
	h.cfg.ZFS = hookedChange{h.cfg.ZFS, func() {
		go func() {
			defer close(cloned)
			_, cloneErr = h.Create(t.Context(), keyedRequest("d", "tank/c"))
		}()
		select {
		case <-cloned:
			t.Error("the clone did not wait for the rekey")
		case <-time.After(200 * time.Millisecond):
		}
	}}
	h.start()
	h.want(keyring.Rekey, "tank/c", "rekeyed rekeyed rekeyed")
	<-cloned
	must(t, cloneErr)
	h.wantStates("current current current current current")
	h.wantVerified()
}

func TestKeysAreNotChangedByABadKMS(t *testing.T) {
	h := newKeyedHost(t)
	for want, behavior := range map[string]fakekms.Behavior{"sealed": {Healthz: "sealed"}, "ZFS rejects": {WrongPlaintext: true}} {
		h.plugin.Set(behavior)
		for _, action := range []keyring.Action{keyring.Verify, keyring.Rewrap, keyring.Rekey} {
			want := want
			if action == keyring.Rekey && behavior.WrongPlaintext {
				want = "a different key" // a rekey does not need the old key, so it fails at the new one
			}
			if errs := h.want(action, "tank/other", "failed"); !strings.Contains(errs, want) {
				t.Errorf("%s: %q lacks %q", action, errs, want)
			}
		}
	}
	h.plugin.Set(fakekms.Behavior{})
	h.wantVerified()
}

func TestKeysAreRestoredFromAnExportOrAClone(t *testing.T) {
	h := newKeyedHost(t)
	backups, err := h.Keys().Export(t.Context())
	must(t, err)
	for _, name := range []string{"/c", "/other"} {
		must(t, h.Pool.Inherit(t.Context(), parent+name, volume.PropKey))
	}
	h.wantStates("current current damaged damaged")
	_, err = h.Keys().Export(t.Context())
	wantKind(t, err, fault.Precondition, "/other")
	h.want(keyring.Verify, "", "verified verified failed failed")
	h.want(keyring.Rewrap, "", "rewrapped rewrapped rewrapped failed")
	for name, value := range backups[3].Properties {
		must(t, h.Pool.Set(t.Context(), backups[3].Dataset, zfs.Setting{Name: name, Value: value}))
	}
	h.wantVerified()
}

func TestKeysRefusals(t *testing.T) {
	h := newKeyedHost(t)
	for _, id := range []string{"", "plain", "tank/plain", "tank/missing", "missing/c"} {
		_, err := h.Keys().Manage(t.Context(), keyring.Request{Action: keyring.Rekey, Volume: id}, nil)
		wantKind(t, err, fault.NotFound, "tarn keys status")
	}
	second, err := controller.New(h.cfg)
	must(t, err)
	_, err = second.Keys().Manage(t.Context(), keyring.Request{Action: keyring.Rekey, Volume: "tank/c"}, nil)
	wantKind(t, err, fault.Unavailable, "another process")
}

func TestKeysAcceptTheNamesThatKubectlShows(t *testing.T) {
	h := newKeyedHost(t)
	claim := func(name string) {
		h.create(withKey(name, "nfs", "csi.storage.k8s.io/pvc/name", "data", "csi.storage.k8s.io/pvc/namespace", "shop"))
	}
	claim("pvc-1")
	for _, name := range []string{"pvc-1", "shop/data", parent + "/pvc-1"} {
		h.want(keyring.Verify, name, "verified")
	}
	claim("pvc-2")
	_, err := h.Keys().Manage(t.Context(), keyring.Request{Action: keyring.Rekey, Volume: "shop/data"}, nil)
	wantKind(t, err, fault.Invalid, "tank/pvc-1, tank/pvc-2")
}

func TestVerifyFollowsDeletionsAfterItsListing(t *testing.T) {
	h := newKeyedHost(t)
	h.create(keyedRequest("d", "tank/c"))
	list, err := h.Keys().Manage(t.Context(), keyring.Request{Action: keyring.Verify, All: true}, func(admin.Progress) {
		// The first deletion destroys a dataset, and the second renames one.
		must(t, errors.Join(h.Delete(t.Context(), "tank/other"), h.Delete(t.Context(), "tank/c")))
	})
	must(t, err)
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

func (failingCheck) CheckKey(context.Context, string, []byte) error { return errKilled }

func TestRekeyDoesNotGiveUpOnAKeyThatItCannotCheck(t *testing.T) {
	h := newKeyedHost(t)
	key := h.Pool.KeyOf(parent + "/other")
	h.cfg.ZFS = failingCheck{h.cfg.ZFS}
	h.start()
	h.want(keyring.Rekey, "tank/other", "failed")
	if !bytes.Equal(key, h.Pool.KeyOf(parent+"/other")) {
		t.Error("the ZFS key has changed")
	}
}

func TestRekeyRefusesAVolumeThatWasRecreatedMeanwhile(t *testing.T) {
	h := newKeyedHost(t)
	list, err := h.Keys().Manage(t.Context(), keyring.Request{Action: keyring.Rekey, Volume: "tank/other"}, func(admin.Progress) {
		must(t, h.Delete(t.Context(), "tank/other"))
		h.create(keyedRequest("other", ""))
	})
	if err != nil || !strings.Contains(list[0].Error, "was replaced") {
		t.Errorf("got %+v, %v", list, err)
	}
}

func TestALongRecordIsReplacedAtomically(t *testing.T) {
	for cut, done := 0, false; !done; cut++ {
		e := newEnv(t)
		e.addKMS("a").Set(fakekms.Behavior{Annotations: map[string][]byte{"big.example.com": make([]byte, 10000)}})
		v := e.create(withKey("v", "nfs"))
		e.Pool.CutAfter(cut, errKilled)
		list, err := e.Keys().Manage(t.Context(), keyring.Request{Action: keyring.Rekey, Volume: v.ID}, func(admin.Progress) {})
		done = err == nil && list[0].Error == ""
		e.Pool.Heal()
		e.powerCycle()
		e.wantKeyLoaded("v", true)
	}
}

func TestImportKeepsTheKeyOfAnInterruptedRekey(t *testing.T) {
	h := newKeyedHost(t)
	backups, err := h.Keys().Export(t.Context())
	must(t, err)
	delayed := &delayedChange{ZFS: h.cfg.ZFS}
	h.cfg.ZFS = delayed
	h.start()
	h.want(keyring.Rekey, "tank/other", "failed")
	_, err = h.Keys().Import(t.Context(), "tank/other", backups)
	must(t, err)
	must(t, delayed.ZFS.ChangeKey(t.Context(), delayed.root, delayed.key))
	h.wantVerified()
}
