package controller_test

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
	"github.com/tarn-csi/tarn/test/fake/fakekms"
)

// keyLosses lists the ways in which the kernel ends up with the last usable copy of the key of
// the volume "v".
var keyLosses = map[string]func(e *env, p *fakekms.Plugin){
	"the KMS key is replaced": func(_ *env, p *fakekms.Plugin) { p.Replace() },
	"the record is removed":   func(e *env, _ *fakekms.Plugin) { must(e.t, e.Pool.Inherit(e.t.Context(), parent+"/v", volume.PropKey)) },
	"the record is damaged":   func(e *env, _ *fakekms.Plugin) { must(e.t, e.Pool.Put(parent+"/v", volume.PropKey, "{")) },
	"the ZFS key is changed":  func(e *env, _ *fakekms.Plugin) { must(e.t, e.Pool.ChangeKey(e.t.Context(), parent+"/v", zfs.NewKey())) },
}

func (e *env) rekey(id string) {
	e.t.Helper()
	if _, errs := e.run(keyring.Request{Action: keyring.Rekey, Volume: id}); errs != "" {
		e.t.Fatal(errs)
	}
}

func TestRelockKeepsTheLastCopyOfAKeyUntilARekey(t *testing.T) {
	for name, lose := range keyLosses {
		t.Run(name, func(t *testing.T) {
			eachProtocol(t, func(t *testing.T, e *env, protocol string) {
				p := e.addKMS("a")
				v := e.create(withKey("v", protocol, "relock", "onUnpublish"))
				e.publish(to(v, nodeA))
				e.write("v", protocol, "data")
				lose(e, p)
				must(t, e.Unpublish(t.Context(), v.ID, nodeA))
				must(t, e.Reconcile(t.Context()))
				e.wantKeyLoaded("v", true)

				e.rekey(v.ID)
				e.wantKeyLoaded("v", false)
				e.powerCycle()
				e.publish(to(v, nodeA))
				e.wantData("v", protocol, "data")
				e.wantHealth(v.ID)
			})
		})
	}
}

func TestDrainKeepsTheLastCopyOfAKeyUnlessForced(t *testing.T) {
	for name, lose := range keyLosses {
		t.Run(name, func(t *testing.T) {
			m := newMoving(t)
			p := m.addKMS("a")
			m.create(withKey("v", "nfs"))
			lose(m.env, p)
			wantKind(t, m.drain(false), fault.Precondition, "tank/v", "tarn keys rekey", "--force", "not drained")
			m.wantServed()
			must(t, m.drain(true))
			_, err := m.Mover().UndoDrain(t.Context(), "tank")
			must(t, err)
			must(t, m.Reconcile(t.Context()))
			m.rekey("tank/v")
			must(t, m.drain(false))
		})
	}
}

func TestDrainKeepsTheLastKeyOfAVolumeInTheTrash(t *testing.T) {
	m := newMoving(t)
	p := m.addKMS("a")
	m.create(withKey("v", "nfs", "keepDeleted", "1d"))
	must(t, m.Delete(t.Context(), "tank/v"))
	p.Replace()
	wantKind(t, m.drain(false), fault.Precondition, "tank/v (deleted)")
	m.rekey("v")
	must(t, m.drain(false))
}

func TestAnUnavailableKMSIsNoRefusal(t *testing.T) {
	m := newMoving(t)
	p := m.addKMS("a")
	v := m.create(withKey("v", "nfs", "relock", "onUnpublish"))
	m.create(withKey("loaded", "nfs"))
	m.publish(to(v, nodeA))
	p.Rotate()
	p.Set(fakekms.Behavior{Healthz: "sealed"})
	must(t, m.Unpublish(t.Context(), v.ID, nodeA))
	m.wantKeyLoaded("v", false)
	must(t, m.Reconcile(t.Context()))
	m.wantHealth("tank/loaded")
	must(t, m.drain(false))
}

func TestARefusalOutlastsAnOutageOfTheKMS(t *testing.T) {
	m := newMoving(t)
	p := m.addKMS("a")
	v := m.create(withKey("v", "nfs", "relock", "onUnpublish"))
	m.publish(to(v, nodeA))
	p.Replace()
	_, err := m.Keys().Status(t.Context())
	must(t, err)
	p.Set(fakekms.Behavior{Healthz: "sealed"})
	must(t, m.Unpublish(t.Context(), v.ID, nodeA))
	m.wantKeyLoaded("v", true)
	wantKind(t, m.drain(false), fault.Precondition, "tank/v")
}

func TestARefusedKeyIsReportedUntilItIsRescued(t *testing.T) {
	h := newKeyedHost(t)
	const degraded = "D " + report.WrappedKeyUnusable
	h.plugin.Rotate()
	calls := h.plugin.Calls("Decrypt")
	h.wantStates("outdated outdated outdated outdated")
	must(t, h.Reconcile(t.Context()))
	if got := h.plugin.Calls("Decrypt") - calls; got != 1 {
		t.Errorf("%d calls of Decrypt for one older key id", got)
	}
	h.wantHealth("tank/c")

	h.plugin.Replace()
	list, err := h.Observer().Inventory(t.Context())
	must(t, err)
	if got := list[0].Conditions; len(got) != 1 || !strings.Contains(got[0].Message, "tarn keys rekey") {
		t.Errorf("`tarn volumes` shows %+v", got)
	}
	h.wantStates("refused refused refused refused")
	h.wantHealth("tank/c", degraded)
	h.wantHealth("tank/plain")
	if errs := h.want(keyring.Rewrap, "tank/c", "failed failed failed"); !strings.Contains(errs, "tarn keys rekey") {
		t.Errorf("the error does not name the rescue: %s", errs)
	}
	h.want(keyring.Rekey, "tank/c", "rekeyed rekeyed rekeyed")
	h.wantStates("current current current refused")
	h.wantHealth("tank/c")

	h.powerCycle()
	h.wantKeyLoaded("c", true)
	h.want(keyring.Rekey, "tank/other", "failed") // its key is gone now
}

func TestTheDaemonNoticesAReplacedKeyAtOnce(t *testing.T) {
	h := newKeyedHost(t)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second) // less than the reconcile interval
	var daemon sync.WaitGroup
	defer daemon.Wait()
	defer cancel()
	await := func(what string, done func(report.Reconcile) bool) {
		for range zfs.BusyBackoff.Attempts(ctx) {
			if done(h.Reconciler().Last()) {
				return
			}
		}
		t.Fatalf("no reconcile has %s", what)
	}
	rounds := h.Reconciler().Last().Rounds
	daemon.Go(func() { h.Run(ctx) })
	await("run", func(r report.Reconcile) bool { return r.Rounds > rounds })
	h.plugin.Replace()
	_, err := h.cfg.KMS[0].Refresh(ctx) // as the poller does every minute
	must(t, err)
	await("reported the key", func(r report.Reconcile) bool {
		c := r.Pools[0].Volumes[0].Conditions
		return len(c) == 1 && c[0].Reason == report.WrappedKeyUnusable
	})
}

func TestARescueSurvivesALateChangeOfAKilledProcess(t *testing.T) {
	for name, lose := range keyLosses {
		t.Run(name, func(t *testing.T) {
			e := newEnv(t)
			p := e.addKMS("a")
			v := e.create(withKey("v", "nfs"))
			lose(e, p)
			delayed := &delayedChange{ZFS: e.cfg.ZFS}
			e.cfg.ZFS = delayed
			e.start()
			if got, _ := e.run(keyring.Request{Action: keyring.Rekey, Volume: v.ID}); got != "failed" {
				t.Fatalf("the interrupted rekey has the result %q", got)
			}
			e.cfg.ZFS = delayed.ZFS
			e.start()
			e.rekey(v.ID)
			must(t, e.Pool.ChangeKey(t.Context(), delayed.root, delayed.key))
			e.powerCycle()
			e.wantKeyLoaded("v", true)
		})
	}
}

func TestARescueKeepsTheKeyOfAnAdministratorsDataset(t *testing.T) {
	e := newEnv(t)
	e.addKMS("a")
	key := zfs.NewKey()
	must(t, e.Pool.Create(t.Context(), zfs.Spec{Name: parent + "/own", Key: key}))
	must(t, e.Pool.Snapshot(t.Context(), zfs.SnapshotSpec{Names: []string{parent + "/own@s"}}))
	e.create(withKey("model", "nfs"))
	model, err := e.Pool.Get(t.Context(), parent+"/model")
	must(t, err)
	clone := zfs.Spec{Name: parent + "/v"}
	for _, name := range model.OwnPropertyNames("tarn:") {
		value, _ := model.Own(name)
		clone.Properties = append(clone.Properties, zfs.Setting{Name: name, Value: value})
	}
	must(t, e.Pool.Clone(t.Context(), parent+"/own@s", clone))
	if got, _ := e.run(keyring.Request{Action: keyring.Rekey, Volume: "tank/v"}); got != "failed" || !bytes.Equal(e.Pool.KeyOf(parent+"/own"), key) {
		t.Errorf("the rekey has the result %q, or has changed the administrator's key", got)
	}
}

func TestImportStoresOnlyAKeyThatWorks(t *testing.T) {
	h := newKeyedHost(t)
	export := func() []keyring.Backup {
		list, err := h.Keys().Export(t.Context())
		must(t, err)
		return list
	}
	wantImport := func(want string, backups ...[]keyring.Backup) {
		t.Helper()
		list, err := h.Keys().Import(t.Context(), "other", slices.Concat(backups...))
		if err != nil || list[0].Result != want {
			t.Fatalf("got %+v, %v, want %s", list, err, want)
		}
	}
	stale := export()
	h.rekey("other")
	good := export()
	wantImport("imported", stale)
	h.wantVerified()

	must(t, h.Pool.Inherit(t.Context(), parent+"/other", volume.PropKey))
	h.powerCycle()
	wantImport("failed", stale)
	h.wantStates("current current current damaged")
	_, err := h.Keys().Import(t.Context(), "other", good[:3])
	wantKind(t, err, fault.NotFound, "no entry")
	wantImport("imported", stale, good)
	must(t, h.Reconcile(t.Context()))
	h.wantKeyLoaded("other", true)
}
