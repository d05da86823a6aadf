package keyring_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakekms"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestStartupUnlocksEachKeyOnce(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		p := e.AddKMS("a")
		p.Set(fakekms.Behavior{Annotations: map[string][]byte{"example.com": make([]byte, 30<<10)}})
		e.MustPublish(rig.To(e.MustCreate(rig.Encrypted("v", protocol)), rig.NodeA))
		e.MustPublish(rig.To(e.MustCreate(rig.From(rig.Request("c", protocol), rig.OfVolume("tank/v"))), rig.NodeB))
		e.MustCreate(rig.Encrypted("idle", protocol))
		opened, calls := e.Opened(), p.Calls("Decrypt")
		p.Rotate()
		p.Restart()
		e.PowerCycle()
		e.WantOpened(opened...)
		e.WantKeyLoaded("idle", true)
		e.WantHealth("tank/c")
		if got := p.Calls("Decrypt") - calls; got != 2 {
			t.Errorf("%d calls of Decrypt for two keys", got)
		}
	})
}

func TestMisbehavingKMS(t *testing.T) {
	set := func(b fakekms.Behavior) func(*fakekms.Plugin) { return func(p *fakekms.Plugin) { p.Set(b) } }
	for name, c := range map[string]struct {
		change         func(*fakekms.Plugin)
		create, unlock error
		text           string
	}{
		"gone":             {(*fakekms.Plugin).Stop, fault.Unavailable, fault.Unavailable, "does not answer"},
		"hanging":          {set(fakekms.Behavior{Hang: true}), fault.Unavailable, fault.Unavailable, "does not answer"},
		"unhealthy":        {set(fakekms.Behavior{Healthz: "sealed"}), fault.Unavailable, fault.Unavailable, `healthz "sealed"`},
		"wrong KMS":        {(*fakekms.Plugin).Replace, nil, fault.Precondition, "is the right one"},
		"different key":    {set(fakekms.Behavior{WrongPlaintext: true}), fault.Unavailable, fault.Precondition, "a different key"},
		"flapping key id":  {set(fakekms.Behavior{FlapKeyID: true}), fault.Unavailable, nil, "not stable"},
		"long key id":      {set(fakekms.Behavior{LongKeyID: true}), fault.Unavailable, nil, "1025"},
		"long ciphertext":  {set(fakekms.Behavior{LongCiphertext: true}), fault.Unavailable, nil, "1025"},
		"long annotations": {set(fakekms.Behavior{Annotations: map[string][]byte{"example.com": make([]byte, 32<<10)}}), fault.Unavailable, nil, "annotations"},
	} {
		t.Run(name, func(t *testing.T) {
			e := rig.New(t)
			p := e.AddKMS("a")
			v := e.MustCreate(rig.Encrypted("v", "nfs"))
			e.MustPublish(rig.To(v, rig.NodeA))
			c.change(p)
			if c.text == "does not answer" {
				e.Config.KMS[0] = p.Client(t, "a", 20*time.Millisecond)
			}
			e.Start()
			e.MustPublish(rig.To(e.MustCreate(rig.Encrypted("v", "nfs")), rig.NodeA)) // a loaded key needs no KMS
			if _, err := e.Create(t.Context(), rig.Encrypted("new", "nfs")); c.create == nil {
				rig.Must(t, err)
				rig.Must(t, e.Delete(t.Context(), "tank/new"))
			} else {
				rig.WantKind(t, err, c.create, `KMS "a"`, c.text)
			}
			e.WantDatasets("v")

			e.PowerCycle()
			if _, err := e.Publish(t.Context(), rig.To(v, rig.NodeA)); c.unlock == nil {
				rig.Must(t, err)
			} else {
				rig.WantKind(t, err, c.unlock, "cannot unlock volume tank/v", `KMS "a"`, "key-1", c.text)
				e.WantOpened()
				e.WantHealth(v.ID, "I "+report.EncryptionKeyMissing)
				if seen := e.Reconciler().Last().Pools[0].Volumes[0]; !seen.Locked || len(seen.Conditions) != 1 || !strings.Contains(seen.Trouble, c.text) {
					t.Errorf("the reconcile reports %+v", seen)
				}
			}
			if list, _, err := e.List(t.Context(), 0, ""); err != nil || len(list) != 1 {
				t.Errorf("listed %v, %v", list, err)
			}
			s := e.MustSnapshot("s", v.ID)
			rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
			rig.Must(t, e.Delete(t.Context(), v.ID))
			rig.Must(t, e.DeleteSnapshot(t.Context(), s.ID))
			e.WantEmpty()
		})
	}
}

func TestHangingKMSDelaysOnlyItsVolumes(t *testing.T) {
	e := rig.New(t)
	p := e.AddKMS("a")
	e.AddKMS("b")
	for i := range 20 {
		e.MustPublish(rig.To(e.MustCreate(rig.Encrypted(fmt.Sprint("a", i), "nfs", "kms", "a")), rig.NodeA))
	}
	e.MustPublish(rig.To(e.MustCreate(rig.Encrypted("b", "nfs", "kms", "b")), rig.NodeA))
	e.MustPublish(rig.To(e.MustCreate(rig.Request("plain", "nfs")), rig.NodeA))
	p.Set(fakekms.Behavior{Hang: true})
	e.Config.KMS[0] = p.Client(t, "a", 50*time.Millisecond)
	calls := p.Calls("Decrypt")
	e.PowerCycle()
	e.WantOpened("b 192.0.2.21 rw", "plain 192.0.2.21 rw")
	if got := p.Calls("Decrypt") - calls; got > 8 {
		t.Errorf("the reconcile waited for %d calls, want one for each worker", got)
	}
}

func TestRelockFollowsTheLastUnpublish(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		e.AddKMS("a")
		v := e.MustCreate(rig.Encrypted("v", protocol, "relock", "on-unpublish"))
		c := e.MustCreate(rig.From(rig.Request("c", protocol), rig.OfVolume(v.ID)))
		_, _, err := e.Expand(t.Context(), rig.Larger(v.ID, 2*rig.GiB, 0))
		rig.Must(t, err)
		e.WantKeyLoaded("v", false)
		e.PowerCycle()
		e.WantKeyLoaded("v", false)
		e.WantHealth(v.ID)

		e.MustPublish(rig.To(v, rig.NodeA))
		e.MustPublish(rig.To(c, rig.NodeB))
		rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
		rig.Must(t, e.Reconcile(t.Context()))
		e.WantHealth(c.ID)
		rig.Must(t, e.Unpublish(t.Context(), c.ID, rig.NodeB))
		e.WantKeyLoaded("v", false)

		rig.Must(t, e.Pool.LoadKey(t.Context(), rig.Parent+"/v", e.Pool.KeyOf(rig.Parent+"/v")))
		rig.Must(t, e.Reconcile(t.Context()))
		e.WantKeyLoaded("v", false)

		var both sync.WaitGroup
		for _, each := range []volume.Volume{v, c} {
			both.Go(func() {
				for range 10 {
					_, err := e.Publish(t.Context(), rig.To(each, rig.NodeA))
					if conditions, _ := e.Health(t.Context(), each.ID); err != nil || len(conditions) > 0 {
						t.Errorf("publish beside a relock: %v, %v", conditions, err)
					}
					if err := e.Unpublish(t.Context(), each.ID, rig.NodeA); err != nil {
						t.Error(err)
					}
				}
			})
		}
		both.Wait()
		e.WantKeyLoaded("v", false)
	})
}

func TestRelockWaitsForACopy(t *testing.T) {
	e := rig.New(t)
	e.Config.ZFS = rig.BeforeCopy{ZFS: e.Config.ZFS, Hook: func(string, zfs.Spec) error { return e.Unpublish(t.Context(), "tank/v", rig.NodeA) }}
	e.AddKMS("a")
	e.MustPublish(rig.To(e.MustCreate(rig.Encrypted("v", "nfs", "relock", "onUnpublish")), rig.NodeA))
	e.MustCreate(rig.FullCopy(rig.Request("c", "nfs"), rig.OfVolume("tank/v")))
	e.WantKeyLoaded("v", false)
	e.WantKeyLoaded("c", false)
}

func TestDamagedKeyRecords(t *testing.T) {
	e := rig.New(t)
	e.AddKMS("a")
	v := e.MustCreate(rig.Encrypted("v", "nfs"))
	c := e.MustCreate(rig.From(rig.Request("c", "nfs"), rig.OfVolume(v.ID)))
	rig.Must(t, e.Delete(t.Context(), v.ID))
	alone := e.MustCreate(rig.Encrypted("alone", "nfs"))
	rig.Must(t, e.Pool.Put(rig.Parent+"/c", "tarn:key", "{"))
	rig.Must(t, e.Pool.Inherit(t.Context(), rig.Parent+"/alone", "tarn:key"))
	e.PowerCycle()
	e.MustPublish(rig.To(c, rig.NodeA)) // with the record of its deleted origin
	_, err := e.Publish(t.Context(), rig.To(alone, rig.NodeA))
	rig.WantKind(t, err, fault.Precondition, "tarn:key", "tarn keys export")
	rig.Must(t, e.Delete(t.Context(), alone.ID))
}

func TestLockedIdleVolumeDoesNotDelayAMove(t *testing.T) {
	m := rig.NewMovableHost(t)
	p := m.AddKMS("a")
	m.MustCreate(rig.Encrypted("idle", "nfs"))
	p.Replace()
	m.PowerCycle()
	m.WantServed()
}

func TestLockedVolumeIsUnpublishedNodeByNode(t *testing.T) {
	e := rig.New(t)
	p := e.AddKMS("a")
	v := e.MustCreate(rig.Encrypted("v", "nfs"))
	for _, node := range []string{rig.NodeA, rig.NodeB} {
		r := rig.To(v, node)
		r.Capability.Mode = volume.MultiNodeMultiWriter
		e.MustPublish(r)
	}
	p.Set(fakekms.Behavior{Healthz: "sealed"})
	e.PowerCycle()
	rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeB))
	p.Set(fakekms.Behavior{})
	rig.Must(t, e.Reconcile(t.Context()))
	e.WantOpened("v 192.0.2.21 rw")
}
