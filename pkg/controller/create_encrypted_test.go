package controller_test

import (
	"bytes"
	"context"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/adopt"
	"github.com/tarn-csi/tarn/pkg/controller/orphan"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

func TestEncryptionParameters(t *testing.T) {
	e := newEnv(t)
	refused := func(r provision.CreateRequest, kind error, text string) {
		t.Helper()
		_, err := e.Create(t.Context(), r)
		wantKind(t, err, kind, text)
	}
	refused(withKey("v", "nfs"), fault.Invalid, "no KMS is configured")
	e.addKMS("a")
	e.create(withKey("v", "nfs", "encryption", "True"))
	e.create(withKey("v", "nfs", "encryption", "AES-256-GCM"))
	e.create(withKey("plain", "nfs", "encryption", "off", "relock", "never"))
	e.create(withKey("plain", "nfs", "encryption", "No", "relock", "false"))
	d, err := e.Pool.Get(t.Context(), parent+"/plain")
	must(t, err)
	if stored, _ := d.Own("tarn:request"); strings.Contains(stored, "encryption") || strings.Contains(stored, "relock") || d.EncryptionRoot() != "" {
		t.Errorf("a plain volume has the request %s and the encryption root %q", stored, d.EncryptionRoot())
	}
	e.addKMS("b")
	e.create(withKey("v", "nfs")) // a retry keeps its KMS
	refused(withKey("v", "nfs", "kms", "B"), fault.Exists, `kms was "a" and is now "b"`)
	refused(request("v", "nfs"), fault.Exists, "encryption")
	refused(withKey("plain", "nfs"), fault.Exists, "encryption")
	refused(withKey("w", "nfs"), fault.Invalid, "choose one of a, b")
	refused(withKey("w", "nfs", "kms", "c"), fault.Invalid, "a, b")
	refused(withKey("w", "nfs", "encryption", "aes"), fault.Invalid, "on or off")
	refused(withKey("w", "nfs", "relock", "always"), fault.Invalid, "never or onUnpublish")
	refused(with(request("w", "nfs"), "kms", "a"), fault.Invalid, `add encryption: "on"`)
	for key, value := range map[string]string{"kms": "b", "encryption": "off", "relock": "onUnpublish"} {
		refused(from(withKey("w", "nfs", key, value), ofVolume("tank/v")), fault.Invalid, "parameter "+key)
	}
	refused(from(withKey("w", "nfs"), ofVolume("tank/plain")), fault.Invalid, "use cloneMode full")
	e.wantDatasets("plain", "v")
}

func TestFullCopiesGetTheirOwnKey(t *testing.T) {
	eachProtocol(t, func(t *testing.T, e *env, protocol string) {
		a, b := e.addKMS("a"), e.addKMS("b")
		e.create(request("plain", protocol))
		e.write("plain", protocol, "data")
		e.create(full(withKey("v", protocol, "kms", "a"), ofVolume("tank/plain")))
		source := ofSnapshot(e.snapshot("s", "tank/v").ID)
		must(t, e.Delete(t.Context(), "tank/v"))
		e.powerCycle() // the tombstone stays locked
		e.create(full(request("same", protocol), source))
		e.create(full(withKey("other", protocol, "kms", "b"), source))
		e.create(full(withKey("off", protocol, "encryption", "off"), source))
		for name, key := range map[string][]byte{"same": a.Plaintexts()[1], "other": b.Plaintexts()[0], "off": nil} {
			if got := e.Pool.KeyOf(parent + "/" + name); !bytes.Equal(got, key) || bytes.Equal(got, a.Plaintexts()[0]) {
				t.Errorf("%s has the wrong key", name)
			}
			e.wantData(name, protocol, "data")
		}
		a.Replace()
		e.powerCycle()
		e.wantKeyLoaded("other", true)
		e.wantKeyLoaded("same", false)
	})
}

func TestEncryptedCopyResumesWithItsKey(t *testing.T) {
	for _, keys := range []int{1, 2} {
		e := newEnv(t)
		e.cfg.ZFS = beforeCopy{e.cfg.ZFS, func(snapshot string, s zfs.Spec) error {
			if err := e.Pool.MakePartial(snapshot, s); err != nil {
				return err
			}
			return context.DeadlineExceeded
		}}
		p := e.addKMS("a")
		r := full(withKey("c", "nfs"), ofVolume(e.create(request("v", "nfs")).ID))
		_, err := e.Create(t.Context(), r)
		wantKind(t, err, context.DeadlineExceeded)
		if keys == 2 {
			p.Replace() // the copy must start over
		}
		e.cfg.ZFS = e.ZFS()
		e.powerCycle()
		e.create(r)
		e.powerCycle()
		e.wantKeyLoaded("c", true)
		if got := len(p.Plaintexts()); got != keys {
			t.Errorf("%d keys were made, want %d", got, keys)
		}
	}
}

func TestEncryptedDatasetWithoutPropertiesIsReplaced(t *testing.T) {
	e := newEnv(t)
	e.addKMS("a")
	must(t, e.Pool.Create(t.Context(), zfs.Spec{Name: parent + "/.incoming/.copy.v", Key: zfs.NewKey()}))
	e.powerCycle()
	if list, err := e.NewFinder(e.node).List(t.Context()); err != nil || len(orphan.Removable(list)) != 1 {
		t.Errorf("the orphans are %+v, %v", list, err)
	}
	e.create(withKey("v", "nfs"))
	e.wantDatasets("v")
}

func TestDeleteEncryptedCloneWithSnapshots(t *testing.T) {
	eachProtocol(t, func(t *testing.T, e *env, protocol string) {
		e.addKMS("a")
		v := e.create(withKey("v", protocol))
		c := e.create(from(request("c", protocol), ofVolume(v.ID)))
		e.write("c", protocol, "data")
		s := e.snapshot("s", c.ID)
		must(t, e.Pool.TakeSnapshot(parent+"/c@backup"))
		must(t, e.Delete(t.Context(), c.ID))
		must(t, e.Delete(t.Context(), v.ID))
		e.powerCycle()
		e.wantSnapshots(s.ID)
		list, err := e.NewFinder(e.node).List(t.Context())
		must(t, err)
		for _, o := range list {
			if o.Kind == orphan.KindDataset {
				t.Errorf("a tombstone is reported as %+v", o)
			}
		}
		e.create(from(request("c", protocol), ofSnapshot(s.ID)))
		e.wantData("c", protocol, "data")
		must(t, e.DeleteSnapshot(t.Context(), s.ID))
		must(t, e.Delete(t.Context(), c.ID))
		must(t, e.Reconcile(t.Context()))
		e.wantEmpty()
	}, func(c *controller.Config) { c.DeleteForeignSnapshots = true })
}

func TestAdoptKeepsTheWrappedKey(t *testing.T) {
	e := newEnv(t)
	e.addKMS("a")
	e.create(withKey("v", "nfs", "relock", "yes"))
	must(t, e.Pool.Rename(t.Context(), parent+"/v", "tank/backup"))
	must(t, e.Pool.Receive("tank/backup"))
	v, err := e.NewAdopter(e.devices()).Adopt(t.Context(), adopt.Request{Dataset: "tank/backup", Protocol: "nfs"})
	must(t, err)
	e.powerCycle()
	e.wantKeyLoaded("backup", false)
	e.publish(to(v, nodeA))
}

func TestEncryptedVolumesInterruptedAtEachStep(t *testing.T) {
	create := func(name string, source volume.Source, pairs ...string) step {
		return step{"create " + name, func(e *env, protocol string) (any, error) {
			return e.Create(e.t.Context(), from(withKey(name, protocol, pairs...), source))
		}}
	}
	del := func(name string) step {
		return step{"delete " + name, func(e *env, _ string) (any, error) { return nil, e.Delete(e.t.Context(), "tank/"+name) }}
	}
	interruptAtEachStep(t, []step{
		create("v", volume.Source{}, "relock", "onUnpublish"), create("c", ofVolume("tank/v")), create("d", ofVolume("tank/c")),
		del("c"), del("v"), create("full", ofVolume("tank/d"), "cloneMode", "full"), del("d"), del("full"),
	}, withPlugin(t))
}

func TestWrappedKeysBelowAnEncryptedParent(t *testing.T) {
	e := newEnv(t, withPlugin(t))
	must(t, e.Pool.Encrypt(parent))
	e.create(request("inherits", "nfs"))
	e.create(withKey("v", "nfs", "relock", "onUnpublish"))
	c := e.create(from(request("c", "nfs"), ofVolume("tank/v")))
	e.snapshot("s", c.ID)
	must(t, e.Delete(t.Context(), c.ID))
	must(t, e.Reconcile(t.Context()))
	e.wantKeyLoaded("v", false)
	e.wantKeyLoaded("inherits", true)
}
