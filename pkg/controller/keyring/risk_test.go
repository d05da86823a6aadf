package keyring_test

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
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakekms"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/poll"
)

// keyLosses lists the ways in which the kernel ends up with the last usable copy of the key of
// the volume "v".
var keyLosses = map[string]func(e *rig.Env, p *fakekms.Plugin){
	"the KMS key is replaced": func(_ *rig.Env, p *fakekms.Plugin) { p.Replace() },
	"the record is removed": func(e *rig.Env, _ *fakekms.Plugin) {
		rig.Must(e.T, e.Pool.Inherit(e.T.Context(), rig.Parent+"/v", volume.PropKey))
	},
	"the record is damaged": func(e *rig.Env, _ *fakekms.Plugin) { rig.Must(e.T, e.Pool.Put(rig.Parent+"/v", volume.PropKey, "{")) },
	"the ZFS key is changed": func(e *rig.Env, _ *fakekms.Plugin) {
		rig.Must(e.T, e.Pool.ChangeKey(e.T.Context(), rig.Parent+"/v", zfs.NewKey()))
	},
}

func rekey(e *rig.Env, id string) {
	e.T.Helper()
	if _, errs := e.ManageKeys(keyring.Request{Action: keyring.Rekey, Volume: id}); errs != "" {
		e.T.Fatal(errs)
	}
}

func TestRelockKeepsTheLastCopyOfAKeyUntilARekey(t *testing.T) {
	for name, lose := range keyLosses {
		t.Run(name, func(t *testing.T) {
			rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
				p := e.AddKMS("a")
				v := e.MustCreate(rig.Encrypted("v", protocol, "relock", "onUnpublish"))
				e.MustPublish(rig.To(v, rig.NodeA))
				e.WriteData("v", protocol, "data")
				lose(e, p)
				rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
				rig.Must(t, e.Reconcile(t.Context()))
				e.WantKeyLoaded("v", true)

				rekey(e, v.ID)
				e.WantKeyLoaded("v", false)
				e.PowerCycle()
				e.MustPublish(rig.To(v, rig.NodeA))
				e.WantData("v", protocol, "data")
				e.WantHealth(v.ID)
			})
		})
	}
}

func TestDrainKeepsTheLastCopyOfAKeyUnlessForced(t *testing.T) {
	for name, lose := range keyLosses {
		t.Run(name, func(t *testing.T) {
			m := rig.NewMovableHost(t)
			p := m.AddKMS("a")
			m.MustCreate(rig.Encrypted("v", "nfs"))
			lose(m.Env, p)
			rig.WantKind(t, m.DrainPool(false), fault.Precondition, "tank/v", "tarn keys rekey", "--force", "not drained")
			m.WantServed()
			rig.Must(t, m.DrainPool(true))
			_, err := m.Mover().UndoDrain(t.Context(), "tank")
			rig.Must(t, err)
			rig.Must(t, m.Reconcile(t.Context()))
			rekey(m.Env, "tank/v")
			rig.Must(t, m.DrainPool(false))
		})
	}
}

func TestDrainKeepsTheLastKeyOfAVolumeInTheTrash(t *testing.T) {
	m := rig.NewMovableHost(t)
	p := m.AddKMS("a")
	m.MustCreate(rig.Encrypted("v", "nfs", "keepDeleted", "1d"))
	rig.Must(t, m.Delete(t.Context(), "tank/v"))
	p.Replace()
	rig.WantKind(t, m.DrainPool(false), fault.Precondition, "tank/v (deleted)")
	rekey(m.Env, "v")
	rig.Must(t, m.DrainPool(false))
}

func TestARefusalOutlastsAnOutageOfTheKMS(t *testing.T) {
	m := rig.NewMovableHost(t)
	p := m.AddKMS("a")
	v := m.MustCreate(rig.Encrypted("v", "nfs", "relock", "onUnpublish"))
	m.MustPublish(rig.To(v, rig.NodeA))
	p.Replace()
	_, err := m.Keys().Status(t.Context())
	rig.Must(t, err)
	p.Set(fakekms.Behavior{Healthz: "sealed"})
	rig.Must(t, m.Unpublish(t.Context(), v.ID, rig.NodeA))
	m.WantKeyLoaded("v", true)
	rig.WantKind(t, m.DrainPool(false), fault.Precondition, "tank/v")
}

func TestARefusedKeyIsReportedUntilItIsRescued(t *testing.T) {
	h := rig.NewKeyedHost(t)
	const degraded = "D " + report.WrappedKeyUnusable
	h.Plugin.Rotate()
	calls := h.Plugin.Calls("Decrypt")
	h.WantStates("outdated outdated outdated outdated")
	rig.Must(t, h.Reconcile(t.Context()))
	if got := h.Plugin.Calls("Decrypt") - calls; got != 1 {
		t.Errorf("%d calls of Decrypt for one older key id", got)
	}
	h.WantHealth("tank/c")

	h.Plugin.Replace()
	list, err := h.Observer().Inventory(t.Context())
	rig.Must(t, err)
	if got := list[0].Conditions; len(got) != 1 || !strings.Contains(got[0].Message, "tarn keys rekey") {
		t.Errorf("`tarn volumes` shows %+v", got)
	}
	h.WantStates("refused refused refused refused")
	h.WantHealth("tank/c", degraded)
	h.WantHealth("tank/plain")
	if errs := h.WantKeyAction(keyring.Rewrap, "tank/c", "failed failed failed"); !strings.Contains(errs, "tarn keys rekey") {
		t.Errorf("the error does not name the rescue: %s", errs)
	}
	h.WantKeyAction(keyring.Rekey, "tank/c", "rekeyed rekeyed rekeyed")
	h.WantStates("current current current refused")
	h.WantHealth("tank/c")

	h.PowerCycle()
	h.WantKeyLoaded("c", true)
	h.WantKeyAction(keyring.Rekey, "tank/other", "failed") // its key is gone now
}

func TestARefusedKeyInTheTrashIsReported(t *testing.T) {
	e := rig.New(t)
	p := e.AddKMS("a")
	v := e.MustCreate(rig.KeptFor7d(rig.Encrypted("v", "nfs")))
	rig.Must(t, e.Delete(t.Context(), v.ID))
	for _, want := range []string{"", "tank/v"} {
		_, err := e.Config.KMS[0].Refresh(t.Context())
		rig.Must(t, err)
		rig.Must(t, e.Reconcile(t.Context()))
		if got := strings.Join(e.Reconciler().Last().Pools[0].TrashWithoutKey, " "); got != want {
			t.Errorf("the trash has %q without a key, want %q", got, want)
		}
		p.Replace()
	}
}

func TestTheDaemonNoticesAReplacedKeyAtOnce(t *testing.T) {
	h := rig.NewKeyedHost(t)
	h.Config.ReconcileInterval = time.Hour
	h.Start()
	ctx, cancel := context.WithCancel(t.Context())
	var daemon sync.WaitGroup
	defer daemon.Wait()
	defer cancel()
	await := func(what string, done func(report.Reconcile) bool) {
		poll.Until(t, "a reconcile that has "+what, func() bool { return done(h.Reconciler().Last()) })
	}
	passes := h.Reconciler().Last().Passes
	daemon.Go(func() { h.Run(ctx) })
	await("run", func(r report.Reconcile) bool { return r.Passes > passes })
	h.Plugin.Replace()
	_, err := h.Config.KMS[0].Refresh(ctx) // as the poller does every minute
	rig.Must(t, err)
	await("reported the key", func(r report.Reconcile) bool {
		c := r.Pools[0].Volumes[0].Conditions
		return len(c) == 1 && c[0].Reason == report.WrappedKeyUnusable
	})
}

func TestARescueSurvivesALateChangeOfAKilledProcess(t *testing.T) {
	for name, lose := range keyLosses {
		t.Run(name, func(t *testing.T) {
			e := rig.New(t)
			p := e.AddKMS("a")
			v := e.MustCreate(rig.Encrypted("v", "nfs"))
			lose(e, p)
			delayed := &delayedChange{ZFS: e.Config.ZFS}
			e.Config.ZFS = delayed
			e.Start()
			if got, _ := e.ManageKeys(keyring.Request{Action: keyring.Rekey, Volume: v.ID}); got != "failed" {
				t.Fatalf("the interrupted rekey has the result %q", got)
			}
			e.Config.ZFS = delayed.ZFS
			e.Start()
			rekey(e, v.ID)
			rig.Must(t, e.Pool.ChangeKey(t.Context(), delayed.root, delayed.key))
			e.PowerCycle()
			e.WantKeyLoaded("v", true)
		})
	}
}

func TestARescueKeepsTheKeyOfAnAdministratorsDataset(t *testing.T) {
	e := rig.New(t)
	e.AddKMS("a")
	key := zfs.NewKey()
	rig.Must(t, e.Pool.Create(t.Context(), zfs.Spec{Name: rig.Parent + "/own", Key: key}))
	rig.Must(t, e.Pool.Snapshot(t.Context(), zfs.SnapshotSpec{Names: []string{rig.Parent + "/own@s"}}))
	e.MustCreate(rig.Encrypted("model", "nfs"))
	model, err := e.Pool.Get(t.Context(), rig.Parent+"/model")
	rig.Must(t, err)
	clone := zfs.Spec{Name: rig.Parent + "/v"}
	for _, name := range model.OwnPropertyNames("tarn:") {
		value, _ := model.Own(name)
		clone.Properties = append(clone.Properties, zfs.Setting{Name: name, Value: value})
	}
	rig.Must(t, e.Pool.Clone(t.Context(), rig.Parent+"/own@s", clone))
	if got, _ := e.ManageKeys(keyring.Request{Action: keyring.Rekey, Volume: "tank/v"}); got != "failed" || !bytes.Equal(e.Pool.KeyOf(rig.Parent+"/own"), key) {
		t.Errorf("the rekey has the result %q, or has changed the administrator's key", got)
	}
}

func TestImportStoresOnlyAKeyThatWorks(t *testing.T) {
	h := rig.NewKeyedHost(t)
	export := func() []keyring.Backup {
		list, err := h.Keys().Export(t.Context())
		rig.Must(t, err)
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
	rekey(h.Env, "other")
	good := export()
	wantImport("imported", stale)
	h.WantKeysVerified()

	rig.Must(t, h.Pool.Inherit(t.Context(), rig.Parent+"/other", volume.PropKey))
	h.PowerCycle()
	wantImport("failed", stale)
	h.WantStates("current current current damaged")
	_, err := h.Keys().Import(t.Context(), "other", good[:3])
	rig.WantKind(t, err, fault.NotFound, "no entry")
	wantImport("imported", stale, good)
	rig.Must(t, h.Reconcile(t.Context()))
	h.WantKeyLoaded("other", true)
}
