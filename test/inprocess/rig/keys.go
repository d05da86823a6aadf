package rig

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakekms"
)

// KeyedHost has an unencrypted volume, the encrypted volume "other", and a chain of encrypted
// clones: a, b and c. Of this chain, only c is not deleted.
type KeyedHost struct {
	*Env
	Plugin *fakekms.Plugin
}

// NewKeyedHost starts a service with the KMS "local", and creates the volumes.
func NewKeyedHost(t *testing.T) KeyedHost {
	plugin := fakekms.Start(t)
	h := KeyedHost{New(t, func(c *controller.Config) {
		c.KMS = kms.Clients{plugin.Client(t, "local", time.Minute)}
	}), plugin}
	h.MustCreate(Request("plain", volume.NFS))
	for _, pair := range [][2]string{{"other", ""}, {"a", ""}, {"b", "tank/a"}, {"c", "tank/b"}} {
		h.MustCreate(KeyedRequest(pair[0], pair[1]))
	}
	Must(t, errors.Join(h.Delete(t.Context(), "tank/a"), h.Delete(t.Context(), "tank/b")))
	return h
}

// KeyedRequest returns a request for an encrypted NFS volume. An empty source means a new volume.
func KeyedRequest(name, source string) provision.CreateRequest {
	r := With(Request(name, volume.NFS), "encryption", "on")
	r.Source.VolumeID = source
	return r
}

// KeyAction runs an action for one volume or for all, and returns the results and the errors.
func (e *Env) KeyAction(action keyring.Action, id string) (results, errs string) {
	e.T.Helper()
	return e.ManageKeys(keyring.Request{Action: action, Volume: id, All: id == ""})
}

// ManageKeys runs a key action, and returns the results and the errors of its volumes as text.
func (e *Env) ManageKeys(r keyring.Request) (results, errs string) {
	e.T.Helper()
	list, err := e.Keys().Manage(e.T.Context(), r, func(admin.Progress) {})
	Must(e.T, err)
	for _, o := range list {
		results, errs = results+" "+o.Result, errs+o.Error
	}
	return strings.TrimSpace(results), errs
}

// WantKeyAction checks the results of KeyAction, and returns the errors.
func (e *Env) WantKeyAction(action keyring.Action, id, want string) (errs string) {
	e.T.Helper()
	got, errs := e.KeyAction(action, id)
	if got != want {
		e.T.Fatalf("%s %s: got %q, want %q: %s", action, id, got, want, errs)
	}
	return errs
}

// WantKeysVerified checks that every wrapped key unlocks its volume.
func (e *Env) WantKeysVerified() {
	e.T.Helper()
	if _, errs := e.KeyAction(keyring.Verify, ""); errs != "" {
		e.T.Fatal(errs)
	}
}

// WantStates checks the state of each volume's key, and returns the status.
func (h KeyedHost) WantStates(want string) keyring.Status {
	h.T.Helper()
	status, err := h.Keys().Status(h.T.Context())
	Must(h.T, err)
	var got []string
	for _, e := range status.Volumes {
		got = append(got, e.State)
	}
	if !slices.Equal(got, strings.Fields(want)) {
		h.T.Fatalf("the states are %q, want %q", got, want)
	}
	return status
}

// AddKMS configures a plugin and restarts the service.
func (e *Env) AddKMS(name string) *fakekms.Plugin {
	p := fakekms.Start(e.T)
	e.Config.KMS = append(e.Config.KMS, p.Client(e.T, name, time.Minute))
	e.Start()
	return p
}

// WithKMS configures a well-behaved KMS named "a".
func WithKMS(t *testing.T) func(*controller.Config) {
	return func(c *controller.Config) { c.KMS = append(c.KMS, fakekms.Start(t).Client(t, "a", time.Minute)) }
}

// WantKeyLoaded checks that a volume is encrypted, and whether its key is loaded.
func (e *Env) WantKeyLoaded(name string, want bool) {
	e.T.Helper()
	d, err := e.Pool.Get(e.T.Context(), Parent+"/"+name)
	Must(e.T, err)
	if d.EncryptionRoot() == "" || d.KeyMissing() == want {
		e.T.Errorf("%s has encryption root %q and a loaded key: %t, want %t", name, d.EncryptionRoot(), !d.KeyMissing(), want)
	}
}
