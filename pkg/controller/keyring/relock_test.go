package keyring_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/move"
	"github.com/tarn-csi/tarn/test/fake/fakekms"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/poll"
)

var sealed = fakekms.Behavior{Healthz: "sealed"}

func wantPostponed(e *rig.Env, want string) {
	e.T.Helper()
	rig.Must(e.T, e.Reconcile(e.T.Context()))
	if got := fmt.Sprint(slices.Sorted(slices.Values(e.Reconciler().Last().Pools[0].PostponedRelocks))); got != want {
		e.T.Fatalf("the postponed relocks are %s, want %s", got, want)
	}
}

func TestAKeySurvivesAKMSThatReturnsWithoutIt(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		p := e.AddKMS("a")
		v := e.MustCreate(rig.Encrypted("v", protocol, "relock", "onUnpublish"))
		e.MustPublish(rig.To(v, rig.NodeA))
		e.WriteData("v", protocol, "data")
		p.Set(sealed)
		rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
		wantPostponed(e, "[tank/v]")
		e.WantKeyLoaded("v", true)

		p.Replace()
		p.Set(fakekms.Behavior{})
		wantPostponed(e, "[]") // WrappedKeyUnusable has the remedy now
		rekey(e, v.ID)
		e.PowerCycle()
		e.MustPublish(rig.To(v, rig.NodeA))
		e.WantData("v", protocol, "data")
	})
}

func TestPostponedRelocksHappenWhenTheKMSReturns(t *testing.T) {
	e := rig.New(t)
	e.Config.ReconcileInterval = time.Hour
	p := e.AddKMS("a")
	names := []string{"deleted", "u", "v"}
	for _, name := range names {
		e.MustPublish(rig.To(e.MustCreate(rig.Encrypted(name, "nfs", "relock", "onUnpublish", "keepDeleted", "1d")), rig.NodeA))
	}
	p.Set(sealed)
	for _, name := range names {
		rig.Must(t, e.Unpublish(t.Context(), "tank/"+name, rig.NodeA))
	}
	rig.Must(t, e.Delete(t.Context(), "tank/deleted"))
	calls := p.Calls("Decrypt")
	wantPostponed(e, "[tank/deleted tank/u tank/v]")
	if got := p.Calls("Decrypt") - calls; got != 1 {
		t.Errorf("one reconcile has called an unavailable KMS %d times", got)
	}

	ctx, cancel := context.WithCancel(t.Context())
	var daemon sync.WaitGroup
	defer daemon.Wait()
	defer cancel()
	passes := e.Reconciler().Last().Passes
	daemon.Go(func() { e.Run(ctx) })
	poll.Until(t, "the first reconcile", func() bool { return e.Reconciler().Last().Passes > passes })
	p.Set(fakekms.Behavior{})
	_, err := e.Config.KMS[0].Refresh(ctx) // as the poller does
	rig.Must(t, err)
	poll.Until(t, "the end of the problem", func() bool { return e.Reconciler().Last().Pools[0].PostponedRelocks == nil })
	states, err := e.Pool.KeyStates(ctx, rig.Parent)
	rig.Must(t, err)
	for name, state := range states {
		if state.Loaded {
			t.Errorf("the key of %s is still loaded", name)
		}
	}
}

func TestADrainWithoutTheKMSNeedsForce(t *testing.T) {
	m := rig.NewMovableHost(t)
	p := m.AddKMS("a")
	m.MustCreate(rig.Encrypted("v", "nfs"))
	p.Rotate()
	p.Set(sealed)
	rig.WantKind(t, m.DrainPool(false), fault.Unavailable, "tank/v", "last copy", "--force", "not drained")
	rig.Must(t, m.Reconcile(t.Context()))
	m.WantServed()
	m.WantHealth("tank/v") // an outage is not a refusal

	// A migration unloads no key, and is the way to leave a host whose KMS is broken.
	handOver := func(context.Context) error { return nil }
	rig.Must(t, m.Mover().WhileDrained(t.Context(), move.DrainRequest{Pool: "tank", Timeout: time.Minute}, m, func(string) {}, handOver))
	rig.Must(t, m.Reconcile(t.Context()))
	rig.Must(t, m.DrainPool(true))
}
