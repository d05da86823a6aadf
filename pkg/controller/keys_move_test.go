package controller_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
)

func (e *env) wantRewrap(r keyring.Request, want string) {
	e.t.Helper()
	r.Action, r.All = keyring.Rewrap, r.Volume == ""
	if got, errs := e.run(r); got != want {
		e.t.Fatalf("%+v: got %q, want %q: %s", r, got, want, errs)
	}
}

func TestRewrapMovesKeysToAnotherKMS(t *testing.T) {
	eachProtocol(t, func(t *testing.T, e *env, protocol string) {
		old := e.addKMS("old")
		v := e.create(withKey("v", protocol))
		e.write("v", protocol, "data")
		snapshot := ofSnapshot(e.snapshot("s", v.ID).ID)
		e.create(from(request("c", protocol), snapshot))
		e.create(withKey("trashed", protocol, "keepDeleted", "1d"))
		must(t, e.Delete(t.Context(), "tank/trashed"))
		e.publish(to(v, nodeA))
		key, opened := e.Pool.KeyOf(parent+"/v"), e.opened()

		e.addKMS("new")
		e.wantRewrap(keyring.Request{To: "new"}, "rewrapped rewrapped rewrapped")
		e.wantRewrap(keyring.Request{To: "new"}, "unchanged unchanged unchanged")
		old.Stop()
		e.cfg.KMS = e.cfg.KMS[1:]
		e.powerCycle()
		e.wantOpened(opened...)
		if !bytes.Equal(key, e.Pool.KeyOf(parent+"/v")) {
			t.Error("the ZFS key has changed")
		}

		e.create(withKey("v", protocol)) // a retry of the original request
		for range 2 {
			e.create(from(withKey("same-class", protocol, "kms", "old"), snapshot))
			e.create(from(withKey("new-class", protocol, "kms", "new"), ofVolume(v.ID)))
			e.create(full(request("copy", protocol), snapshot))
		}
		e.powerCycle()
		for _, name := range []string{"same-class", "new-class", "copy"} {
			e.wantKeyLoaded(name, true)
			e.wantData(name, protocol, "data")
		}
	})
}

func TestRewrapDoesNotMergeTenantsByAccident(t *testing.T) {
	e := newEnv(t)
	for _, name := range []string{"a", "b", "c"} {
		e.addKMS(name)
	}
	e.create(withKey("of-a", "nfs", "kms", "a"))
	e.create(withKey("of-b", "nfs", "kms", "b"))
	for text, r := range map[string]keyring.Request{"--from with one of a, b": {To: "c"}, "a, b, c": {To: "d"}, "--from is": {From: "d", To: "c"}} {
		r.Action, r.All = keyring.Rewrap, true
		_, err := e.Keys().Manage(t.Context(), r, nil)
		wantKind(t, err, fault.Invalid, text)
	}
	e.wantRewrap(keyring.Request{From: "a", To: "c"}, "rewrapped")
	status, err := e.Keys().Status(t.Context())
	must(t, err)
	if got := status.Volumes[0].KMS + status.Volumes[1].KMS; got != "cb" {
		t.Errorf("the volumes use the KMS %q, want c and b", got)
	}
}

func TestAnInterruptedMoveLeavesEveryVolumeUsable(t *testing.T) {
	for cut, done := 0, false; !done; cut++ {
		h := newKeyedHost(t)
		h.addKMS("new")
		h.Pool.CutAfter(cut, errors.New("power loss"))
		list, err := h.Keys().Manage(t.Context(), keyring.Request{Action: keyring.Rewrap, Volume: "tank/c", To: "new"}, func(admin.Progress) {})
		done = err == nil && list[0].Error == ""
		h.Pool.Heal()
		h.powerCycle()
		h.wantVerified()
		h.run(keyring.Request{Action: keyring.Rewrap, All: true, From: "local", To: "new"})
		h.plugin.Replace()
		h.wantVerified()
	}
}

func TestForceRewrapsCurrentKeys(t *testing.T) {
	h := newKeyedHost(t)
	h.wantRewrap(keyring.Request{}, "unchanged unchanged unchanged unchanged")
	calls := h.plugin.Calls("Encrypt")
	h.wantRewrap(keyring.Request{Force: true}, "rewrapped rewrapped rewrapped rewrapped")
	if got := h.plugin.Calls("Encrypt") - calls; got != 2 {
		t.Errorf("%d calls of Encrypt for two keys", got)
	}
}
