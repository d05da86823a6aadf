package provision_test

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
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestEncryptionParameters(t *testing.T) {
	e := rig.New(t)
	refused := func(r provision.CreateRequest, kind error, text string) {
		t.Helper()
		_, err := e.Create(t.Context(), r)
		rig.WantKind(t, err, kind, text)
	}
	refused(rig.Encrypted("v", "nfs"), fault.Invalid, "no KMS is configured")
	e.AddKMS("a")
	e.MustCreate(rig.Encrypted("v", "nfs", "encryption", "True"))
	e.MustCreate(rig.Encrypted("v", "nfs", "encryption", "AES-256-GCM"))
	e.MustCreate(rig.Encrypted("plain", "nfs", "encryption", "off", "relock", "never"))
	e.MustCreate(rig.Encrypted("plain", "nfs", "encryption", "No", "relock", "false"))
	d, err := e.Pool.Get(t.Context(), rig.Parent+"/plain")
	rig.Must(t, err)
	if stored, _ := d.Own("tarn:request"); strings.Contains(stored, "encryption") || strings.Contains(stored, "relock") || d.EncryptionRoot() != "" {
		t.Errorf("a plain volume has the request %s and the encryption root %q", stored, d.EncryptionRoot())
	}
	e.AddKMS("b")
	e.MustCreate(rig.Encrypted("v", "nfs")) // a retry keeps its KMS
	refused(rig.Encrypted("v", "nfs", "kms", "B"), fault.Exists, `kms was "a" and is now "b"`)
	refused(rig.Request("v", "nfs"), fault.Exists, "encryption")
	refused(rig.Encrypted("plain", "nfs"), fault.Exists, "encryption")
	refused(rig.Encrypted("w", "nfs"), fault.Invalid, "choose one of a, b")
	refused(rig.Encrypted("w", "nfs", "kms", "c"), fault.Invalid, "a, b")
	refused(rig.Encrypted("w", "nfs", "encryption", "aes"), fault.Invalid, "on or off")
	refused(rig.Encrypted("w", "nfs", "relock", "always"), fault.Invalid, "never or onUnpublish")
	refused(rig.With(rig.Request("w", "nfs"), "kms", "a"), fault.Invalid, `add encryption: "on"`)
	for key, value := range map[string]string{"kms": "b", "encryption": "off", "relock": "onUnpublish"} {
		refused(rig.From(rig.Encrypted("w", "nfs", key, value), rig.OfVolume("tank/v")), fault.Invalid, "parameter "+key)
	}
	refused(rig.From(rig.Encrypted("w", "nfs"), rig.OfVolume("tank/plain")), fault.Invalid, "use cloneMode full")
	e.WantDatasets("plain", "v")
}

func TestFullCopiesGetTheirOwnKey(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		a, b := e.AddKMS("a"), e.AddKMS("b")
		e.MustCreate(rig.Request("plain", protocol))
		e.WriteData("plain", protocol, "data")
		e.MustCreate(rig.FullCopy(rig.Encrypted("v", protocol, "kms", "a"), rig.OfVolume("tank/plain")))
		source := rig.OfSnapshot(e.MustSnapshot("s", "tank/v").ID)
		rig.Must(t, e.Delete(t.Context(), "tank/v"))
		e.PowerCycle() // the tombstone stays locked
		e.MustCreate(rig.FullCopy(rig.Request("same", protocol), source))
		e.MustCreate(rig.FullCopy(rig.Encrypted("other", protocol, "kms", "b"), source))
		e.MustCreate(rig.FullCopy(rig.Encrypted("off", protocol, "encryption", "off"), source))
		for name, key := range map[string][]byte{"same": a.Plaintexts()[1], "other": b.Plaintexts()[0], "off": nil} {
			if got := e.Pool.KeyOf(rig.Parent + "/" + name); !bytes.Equal(got, key) || bytes.Equal(got, a.Plaintexts()[0]) {
				t.Errorf("%s has the wrong key", name)
			}
			e.WantData(name, protocol, "data")
		}
		a.Replace()
		e.PowerCycle()
		e.WantKeyLoaded("other", true)
		e.WantKeyLoaded("same", false)
	})
}

func TestEncryptedCopyResumesWithItsKey(t *testing.T) {
	for _, keys := range []int{1, 2} {
		e := rig.New(t)
		e.Config.ZFS = rig.BeforeCopy{ZFS: e.Config.ZFS, Hook: func(snapshot string, s zfs.Spec) error {
			if err := e.Pool.MakePartial(snapshot, s); err != nil {
				return err
			}
			return context.DeadlineExceeded
		}}
		p := e.AddKMS("a")
		r := rig.FullCopy(rig.Encrypted("c", "nfs"), rig.OfVolume(e.MustCreate(rig.Request("v", "nfs")).ID))
		_, err := e.Create(t.Context(), r)
		rig.WantKind(t, err, context.DeadlineExceeded)
		if keys == 2 {
			p.Replace() // the copy must start over
		}
		e.Config.ZFS = e.ZFS()
		e.PowerCycle()
		e.MustCreate(r)
		e.PowerCycle()
		e.WantKeyLoaded("c", true)
		if got := len(p.Plaintexts()); got != keys {
			t.Errorf("%d keys were made, want %d", got, keys)
		}
	}
}

func TestEncryptedDatasetWithoutPropertiesIsReplaced(t *testing.T) {
	e := rig.New(t)
	e.AddKMS("a")
	rig.Must(t, e.Pool.Create(t.Context(), zfs.Spec{Name: rig.Parent + "/.incoming/.copy.v", Key: zfs.NewKey()}))
	e.PowerCycle()
	if list, err := e.NewFinder(e.Node).List(t.Context()); err != nil || len(orphan.Removable(list)) != 1 {
		t.Errorf("the orphans are %+v, %v", list, err)
	}
	e.MustCreate(rig.Encrypted("v", "nfs"))
	e.WantDatasets("v")
}

func TestDeleteEncryptedCloneWithSnapshots(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		e.AddKMS("a")
		v := e.MustCreate(rig.Encrypted("v", protocol))
		c := e.MustCreate(rig.From(rig.Request("c", protocol), rig.OfVolume(v.ID)))
		e.WriteData("c", protocol, "data")
		s := e.MustSnapshot("s", c.ID)
		rig.Must(t, e.Pool.TakeSnapshot(rig.Parent+"/c@backup"))
		rig.Must(t, e.Delete(t.Context(), c.ID))
		rig.Must(t, e.Delete(t.Context(), v.ID))
		e.PowerCycle()
		e.WantSnapshots(s.ID)
		list, err := e.NewFinder(e.Node).List(t.Context())
		rig.Must(t, err)
		for _, o := range list {
			if o.Kind == orphan.KindDataset {
				t.Errorf("a tombstone is reported as %+v", o)
			}
		}
		e.MustCreate(rig.From(rig.Request("c", protocol), rig.OfSnapshot(s.ID)))
		e.WantData("c", protocol, "data")
		rig.Must(t, e.DeleteSnapshot(t.Context(), s.ID))
		rig.Must(t, e.Delete(t.Context(), c.ID))
		rig.Must(t, e.Reconcile(t.Context()))
		e.WantEmpty()
	}, func(c *controller.Config) { c.DeleteForeignSnapshots = true })
}

func TestAdoptKeepsTheWrappedKey(t *testing.T) {
	e := rig.New(t)
	e.AddKMS("a")
	e.MustCreate(rig.Encrypted("v", "nfs", "relock", "yes"))
	rig.Must(t, e.Pool.Rename(t.Context(), rig.Parent+"/v", "tank/backup"))
	rig.Must(t, e.Pool.Receive("tank/backup"))
	v, err := e.NewAdopter(e.Devices()).Adopt(t.Context(), adopt.Request{Dataset: "tank/backup", Protocol: "nfs"})
	rig.Must(t, err)
	e.PowerCycle()
	e.WantKeyLoaded("backup", false)
	e.MustPublish(rig.To(v, rig.NodeA))
}

func TestEncryptedVolumesInterruptedAtEachStep(t *testing.T) {
	create := func(name string, source volume.Source, pairs ...string) rig.Step {
		return rig.Step{Name: "create " + name, Call: func(e *rig.Env, protocol string) (any, error) {
			return e.Create(e.T.Context(), rig.From(rig.Encrypted(name, protocol, pairs...), source))
		}}
	}
	del := func(name string) rig.Step {
		return rig.Step{Name: "delete " + name, Call: func(e *rig.Env, _ string) (any, error) { return nil, e.Delete(e.T.Context(), "tank/"+name) }}
	}
	rig.InterruptAtEachStep(t, []rig.Step{
		create("v", volume.Source{}, "relock", "onUnpublish"), create("c", rig.OfVolume("tank/v")), create("d", rig.OfVolume("tank/c")),
		del("c"), del("v"), create("full", rig.OfVolume("tank/d"), "cloneMode", "full"), del("d"), del("full"),
	}, rig.WithKMS(t))
}

func TestWrappedKeysBelowAnEncryptedParent(t *testing.T) {
	e := rig.New(t, rig.WithKMS(t))
	rig.Must(t, e.Pool.Encrypt(rig.Parent))
	e.MustCreate(rig.Request("inherits", "nfs"))
	e.MustCreate(rig.Encrypted("v", "nfs", "relock", "onUnpublish"))
	c := e.MustCreate(rig.From(rig.Request("c", "nfs"), rig.OfVolume("tank/v")))
	e.MustSnapshot("s", c.ID)
	rig.Must(t, e.Delete(t.Context(), c.ID))
	rig.Must(t, e.Reconcile(t.Context()))
	e.WantKeyLoaded("v", false)
	e.WantKeyLoaded("inherits", true)
}
