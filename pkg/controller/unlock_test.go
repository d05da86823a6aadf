package controller_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
	"github.com/tarn-csi/tarn/test/fake/fakekms"
)

// addKMS configures a plugin and restarts the service.
func (e *env) addKMS(name string) *fakekms.Plugin {
	p := fakekms.Start(e.t)
	e.cfg.KMS = append(e.cfg.KMS, p.Client(e.t, name, time.Minute))
	e.start()
	return p
}

// withPlugin configures a well-behaved KMS named "a".
func withPlugin(t *testing.T) func(*controller.Config) {
	return func(c *controller.Config) { c.KMS = append(c.KMS, fakekms.Start(t).Client(t, "a", time.Minute)) }
}

// withKey returns a request for an encrypted volume with further keys and values.
func withKey(name, protocol string, pairs ...string) provision.CreateRequest {
	r := with(request(name, protocol), "encryption", "on")
	for i := 0; i < len(pairs); i += 2 {
		r = with(r, pairs[i], pairs[i+1])
	}
	return r
}

// powerCycle drops all keys, mounts and exports, and starts a new service.
func (e *env) powerCycle() {
	e.t.Helper()
	must(e.t, e.LoseExports(true))
	must(e.t, e.LoseConfigfs(e.t.Context()))
	must(e.t, e.Pool.Reboot(true))
	e.start()
}

func (e *env) wantKeyLoaded(name string, want bool) {
	e.t.Helper()
	d, err := e.Pool.Get(e.t.Context(), parent+"/"+name)
	must(e.t, err)
	if d.EncryptionRoot() == "" || d.KeyMissing() == want {
		e.t.Errorf("%s has encryption root %q and a loaded key: %t, want %t", name, d.EncryptionRoot(), !d.KeyMissing(), want)
	}
}

func TestStartupUnlocksEachKeyOnce(t *testing.T) {
	eachProtocol(t, func(t *testing.T, e *env, protocol string) {
		p := e.addKMS("a")
		p.Set(fakekms.Behavior{Annotations: map[string][]byte{"example.com": make([]byte, 30<<10)}})
		e.publish(to(e.create(withKey("v", protocol)), nodeA))
		e.publish(to(e.create(from(request("c", protocol), ofVolume("tank/v"))), nodeB))
		e.create(withKey("idle", protocol))
		opened, calls := e.opened(), p.Calls("Decrypt")
		p.Rotate()
		p.Restart()
		e.powerCycle()
		e.wantOpened(opened...)
		e.wantKeyLoaded("idle", true)
		e.wantHealth("tank/c")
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
			e := newEnv(t)
			p := e.addKMS("a")
			v := e.create(withKey("v", "nfs"))
			e.publish(to(v, nodeA))
			c.change(p)
			if c.text == "does not answer" {
				e.cfg.KMS[0] = p.Client(t, "a", 20*time.Millisecond)
			}
			e.start()
			e.publish(to(e.create(withKey("v", "nfs")), nodeA)) // a loaded key needs no KMS
			if _, err := e.Create(t.Context(), withKey("new", "nfs")); c.create == nil {
				must(t, err)
				must(t, e.Delete(t.Context(), "tank/new"))
			} else {
				wantKind(t, err, c.create, `KMS "a"`, c.text)
			}
			e.wantDatasets("v")

			e.powerCycle()
			if _, err := e.Publish(t.Context(), to(v, nodeA)); c.unlock == nil {
				must(t, err)
			} else {
				wantKind(t, err, c.unlock, "cannot unlock volume tank/v", `KMS "a"`, "key-1", c.text)
				e.wantOpened()
				e.wantHealth(v.ID, "I "+report.EncryptionKeyMissing)
				if seen := e.Reconciler().Last().Pools[0].Volumes[0]; !seen.Locked || len(seen.Conditions) != 1 || !strings.Contains(seen.Trouble, c.text) {
					t.Errorf("the reconcile reports %+v", seen)
				}
			}
			if list, _, err := e.List(t.Context(), 0, ""); err != nil || len(list) != 1 {
				t.Errorf("listed %v, %v", list, err)
			}
			s := e.snapshot("s", v.ID)
			must(t, e.Unpublish(t.Context(), v.ID, nodeA))
			must(t, e.Delete(t.Context(), v.ID))
			must(t, e.DeleteSnapshot(t.Context(), s.ID))
			e.wantEmpty()
		})
	}
}

func TestHangingKMSDelaysOnlyItsVolumes(t *testing.T) {
	e := newEnv(t)
	p := e.addKMS("a")
	e.addKMS("b")
	for i := range 20 {
		e.publish(to(e.create(withKey(fmt.Sprint("a", i), "nfs", "kms", "a")), nodeA))
	}
	e.publish(to(e.create(withKey("b", "nfs", "kms", "b")), nodeA))
	e.publish(to(e.create(request("plain", "nfs")), nodeA))
	p.Set(fakekms.Behavior{Hang: true})
	e.cfg.KMS[0] = p.Client(t, "a", 50*time.Millisecond)
	calls := p.Calls("Decrypt")
	e.powerCycle()
	e.wantOpened("b 192.0.2.21 rw", "plain 192.0.2.21 rw")
	if got := p.Calls("Decrypt") - calls; got > 8 {
		t.Errorf("the reconcile waited for %d calls, want one for each worker", got)
	}
}

func TestRelockFollowsTheLastUnpublish(t *testing.T) {
	eachProtocol(t, func(t *testing.T, e *env, protocol string) {
		e.addKMS("a")
		v := e.create(withKey("v", protocol, "relock", "on-unpublish"))
		c := e.create(from(request("c", protocol), ofVolume(v.ID)))
		_, _, err := e.Expand(t.Context(), larger(v.ID, 2*gib, 0))
		must(t, err)
		e.wantKeyLoaded("v", false)
		e.powerCycle()
		e.wantKeyLoaded("v", false)
		e.wantHealth(v.ID)

		e.publish(to(v, nodeA))
		e.publish(to(c, nodeB))
		must(t, e.Unpublish(t.Context(), v.ID, nodeA))
		must(t, e.Reconcile(t.Context()))
		e.wantHealth(c.ID)
		must(t, e.Unpublish(t.Context(), c.ID, nodeB))
		e.wantKeyLoaded("v", false)

		must(t, e.Pool.LoadKey(t.Context(), parent+"/v", e.Pool.KeyOf(parent+"/v")))
		must(t, e.Reconcile(t.Context()))
		e.wantKeyLoaded("v", false)

		var both sync.WaitGroup
		for _, each := range []volume.Volume{v, c} {
			both.Go(func() {
				for range 10 {
					_, err := e.Publish(t.Context(), to(each, nodeA))
					if conditions, _ := e.Health(t.Context(), each.ID); err != nil || len(conditions) > 0 {
						t.Errorf("publish beside a relock: %v, %v", conditions, err)
					}
					if err := e.Unpublish(t.Context(), each.ID, nodeA); err != nil {
						t.Error(err)
					}
				}
			})
		}
		both.Wait()
		e.wantKeyLoaded("v", false)
	})
}

// beforeCopy runs a function at the start of each copy.
type beforeCopy struct {
	pool.ZFS
	run func(snapshot string, s zfs.Spec) error
}

func (z beforeCopy) Copy(ctx context.Context, snapshot string, s zfs.Spec) error {
	if err := z.run(snapshot, s); err != nil {
		return err
	}
	return z.ZFS.Copy(ctx, snapshot, s)
}

func TestRelockWaitsForACopy(t *testing.T) {
	e := newEnv(t)
	e.cfg.ZFS = beforeCopy{e.cfg.ZFS, func(string, zfs.Spec) error { return e.Unpublish(t.Context(), "tank/v", nodeA) }}
	e.addKMS("a")
	e.publish(to(e.create(withKey("v", "nfs", "relock", "onUnpublish")), nodeA))
	e.create(full(request("c", "nfs"), ofVolume("tank/v")))
	e.wantKeyLoaded("v", false)
	e.wantKeyLoaded("c", false)
}

func TestDamagedKeyRecords(t *testing.T) {
	e := newEnv(t)
	e.addKMS("a")
	v := e.create(withKey("v", "nfs"))
	c := e.create(from(request("c", "nfs"), ofVolume(v.ID)))
	must(t, e.Delete(t.Context(), v.ID))
	alone := e.create(withKey("alone", "nfs"))
	must(t, e.Pool.Put(parent+"/c", "tarn:key", "{"))
	must(t, e.Pool.Inherit(t.Context(), parent+"/alone", "tarn:key"))
	e.powerCycle()
	e.publish(to(c, nodeA)) // with the record of its deleted origin
	_, err := e.Publish(t.Context(), to(alone, nodeA))
	wantKind(t, err, fault.Precondition, "tarn:key", "tarn keys export")
	must(t, e.Delete(t.Context(), alone.ID))
}

func TestLockedIdleVolumeDoesNotDelayAMove(t *testing.T) {
	m := newMoving(t)
	p := m.addKMS("a")
	m.create(withKey("idle", "nfs"))
	p.Replace()
	m.powerCycle()
	m.wantServed()
}

func TestLockedVolumeIsUnpublishedNodeByNode(t *testing.T) {
	e := newEnv(t)
	p := e.addKMS("a")
	v := e.create(withKey("v", "nfs"))
	for _, node := range []string{nodeA, nodeB} {
		r := to(v, node)
		r.Capability.Mode = volume.MultiNodeMultiWriter
		e.publish(r)
	}
	p.Set(fakekms.Behavior{Healthz: "sealed"})
	e.powerCycle()
	must(t, e.Unpublish(t.Context(), v.ID, nodeB))
	p.Set(fakekms.Behavior{})
	must(t, e.Reconcile(t.Context()))
	e.wantOpened("v 192.0.2.21 rw")
}
