package keyring_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func wantRewrap(e *rig.Env, r keyring.Request, want string) {
	e.T.Helper()
	r.Action, r.All = keyring.Rewrap, r.Volume == ""
	if got, errs := e.ManageKeys(r); got != want {
		e.T.Fatalf("%+v: got %q, want %q: %s", r, got, want, errs)
	}
}

func TestRewrapMovesKeysToAnotherKMS(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		old := e.AddKMS("old")
		v := e.MustCreate(rig.Encrypted("v", protocol))
		e.WriteData("v", protocol, "data")
		snapshot := rig.OfSnapshot(e.MustSnapshot("s", v.ID).ID)
		e.MustCreate(rig.From(rig.Request("c", protocol), snapshot))
		e.MustCreate(rig.Encrypted("trashed", protocol, "keepDeleted", "1d"))
		rig.Must(t, e.Delete(t.Context(), "tank/trashed"))
		e.MustPublish(rig.To(v, rig.NodeA))
		key, opened := e.Pool.KeyOf(rig.Parent+"/v"), e.Opened()

		e.AddKMS("new")
		wantRewrap(e, keyring.Request{To: "new"}, "rewrapped rewrapped rewrapped")
		wantRewrap(e, keyring.Request{To: "new"}, "unchanged unchanged unchanged")
		old.Stop()
		e.Config.KMS = e.Config.KMS[1:]
		e.PowerCycle()
		e.WantOpened(opened...)
		if !bytes.Equal(key, e.Pool.KeyOf(rig.Parent+"/v")) {
			t.Error("the ZFS key has changed")
		}

		e.MustCreate(rig.Encrypted("v", protocol)) // a retry of the original request
		for range 2 {
			e.MustCreate(rig.From(rig.Encrypted("same-class", protocol, "kms", "old"), snapshot))
			e.MustCreate(rig.From(rig.Encrypted("new-class", protocol, "kms", "new"), rig.OfVolume(v.ID)))
			e.MustCreate(rig.FullCopy(rig.Request("copy", protocol), snapshot))
		}
		e.PowerCycle()
		for _, name := range []string{"same-class", "new-class", "copy"} {
			e.WantKeyLoaded(name, true)
			e.WantData(name, protocol, "data")
		}
	})
}

func TestRewrapDoesNotMergeTenantsByAccident(t *testing.T) {
	e := rig.New(t)
	for _, name := range []string{"a", "b", "c"} {
		e.AddKMS(name)
	}
	e.MustCreate(rig.Encrypted("of-a", "nfs", "kms", "a"))
	e.MustCreate(rig.Encrypted("of-b", "nfs", "kms", "b"))
	for text, r := range map[string]keyring.Request{"--from with one of a, b": {To: "c"}, "a, b, c": {To: "d"}, "--from is": {From: "d", To: "c"}} {
		r.Action, r.All = keyring.Rewrap, true
		_, err := e.Keys().Manage(t.Context(), r, nil)
		rig.WantKind(t, err, fault.Invalid, text)
	}
	wantRewrap(e, keyring.Request{From: "a", To: "c"}, "rewrapped")
	status, err := e.Keys().Status(t.Context())
	rig.Must(t, err)
	if got := status.Volumes[0].KMS + status.Volumes[1].KMS; got != "cb" {
		t.Errorf("the volumes use the KMS %q, want c and b", got)
	}
}

func TestAnInterruptedMoveLeavesEveryVolumeUsable(t *testing.T) {
	for cut, done := 0, false; !done; cut++ {
		h := rig.NewKeyedHost(t)
		h.AddKMS("new")
		h.Pool.CutAfter(cut, errors.New("power loss"))
		list, err := h.Keys().Manage(t.Context(), keyring.Request{Action: keyring.Rewrap, Volume: "tank/c", To: "new"}, func(admin.Progress) {})
		done = err == nil && list[0].Error == ""
		h.Pool.Heal()
		h.PowerCycle()
		h.WantKeysVerified()
		h.ManageKeys(keyring.Request{Action: keyring.Rewrap, All: true, From: "local", To: "new"})
		h.Plugin.Replace()
		h.WantKeysVerified()
	}
}

func TestForceRewrapsCurrentKeys(t *testing.T) {
	h := rig.NewKeyedHost(t)
	wantRewrap(h.Env, keyring.Request{}, "unchanged unchanged unchanged unchanged")
	calls := h.Plugin.Calls("Encrypt")
	wantRewrap(h.Env, keyring.Request{Force: true}, "rewrapped rewrapped rewrapped rewrapped")
	if got := h.Plugin.Calls("Encrypt") - calls; got != 2 {
		t.Errorf("%d calls of Encrypt for two keys", got)
	}
}
