package kube

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const primeClaim = "prime-0b6e1c52-7a3d-4f19-9c44-5d2e8a7f6b10"

// tracked is a ClaimTracker whose volumes are those of a world.
type tracked struct {
	*world
	tracker  *ClaimTracker
	bindings []report.Binding
	refusal  error
}

func newTracked(t *testing.T) *tracked {
	w := &tracked{world: newWorld(t)}
	w.tracker = &ClaimTracker{Driver: driver, API: w.cfg.API, Volumes: w, Log: w.cfg.Log}
	return w
}

func (w *tracked) Last() report.Reconcile { return w.reconciled }

func (w *tracked) RecordClaim(_ context.Context, b report.Binding) error {
	if w.refusal == nil {
		w.bindings = append(w.bindings, b)
	}
	return w.refusal
}

func (w *tracked) addFor(name, namespace, claim string) *report.Volume {
	v := w.add(name)
	v.UUID, v.Owner.Namespace, v.Owner.Claim = "uuid-"+name, namespace, claim
	w.bind(v.ID, namespace, claim)
	return v
}

func (w *tracked) pass(d time.Duration) error {
	w.now = w.now.Add(d)
	return w.tracker.runPass(context.Background(), w.now)
}

func (w *tracked) wantAfter(t *testing.T, d time.Duration, want ...report.Binding) {
	t.Helper()
	w.bindings = nil
	if err := w.pass(d); err != nil || !slices.Equal(w.bindings, want) {
		t.Fatalf("got %+v, %v; want %+v", w.bindings, err, want)
	}
}

var shopData = report.Binding{VolumeID: "tank/pvc-1", UUID: "uuid-pvc-1", Namespace: "shop", Claim: "data", PersistentVolume: "pvc-1"}

func TestTrackerFollowsAPopulator(t *testing.T) {
	for _, claim := range []string{primeClaim, strings.Replace(primeClaim, "prime", "tmp-pvc", 1)} {
		w := newTracked(t)
		w.addFor("pvc-1", "populator", claim)
		w.wantAfter(t, 0)
		w.bind("tank/pvc-1", "shop", "data")
		w.wantAfter(t, shortClaimInterval, shopData)
	}
}

func TestTrackerFollowsAnyNewClaim(t *testing.T) {
	w := newTracked(t)
	v := w.addFor("pvc-1", "velero", "restore-1")
	w.wantAfter(t, 0)
	w.bind("tank/pvc-1", "shop", "data")
	w.wantAfter(t, time.Minute)
	v.PublishedTo = nil
	w.wantAfter(t, time.Second, shopData)
	w.wantAfter(t, time.Minute)
	w.wantAfter(t, claimInterval, shopData)
}

func TestTrackerKeepsTheClaimWithoutAProof(t *testing.T) {
	w := newTracked(t)
	w.addFor("unbound", "shop", "data")
	w.bind("tank/unbound", "", "")
	w.addFor("copy", "shop", "data")
	w.bind("other/copy", "shop", "logs")
	w.addFor("lost", "shop", "data").Owner.Volume = "no-such-object"
	w.addFor("ephemeral", "shop", "").Ephemeral = true
	w.bind("tank/ephemeral", "shop", "logs")
	w.wantAfter(t, 0)
}

func TestTrackerRetriesAndLimitsItsRequests(t *testing.T) {
	w := newTracked(t)
	w.addFor("pvc-1", "old", "data")
	w.bind("tank/pvc-1", "shop", "data")
	for i := range claimsPerPass {
		w.addFor(fmt.Sprint("other-", i), "shop", fmt.Sprint("claim-", i))
	}
	w.refusal = errors.New("busy")
	if err := w.pass(0); !errors.Is(err, w.refusal) || !w.tracker.handleResult(t.Context(), err) {
		t.Fatal(err)
	}
	w.refusal = nil
	w.wantAfter(t, claimPollInterval)
	w.wantAfter(t, shortClaimInterval)
	if got := w.count("GET persistentvolumes"); got != 1+claimsPerPass {
		t.Errorf("%d requests", got)
	}
	w.wantAfter(t, claimPollInterval, shopData)
}

func TestTrackerWithoutPermission(t *testing.T) {
	w := newTracked(t)
	w.addFor("pvc-1", "populator", primeClaim)
	w.refuse = func(*http.Request) (int, string) { return http.StatusForbidden, "{}" }
	if w.tracker.handleResult(t.Context(), w.pass(0)) || len(w.log.Entries) != 1 {
		t.Errorf("the tracker continues, or has logged %v", w.log.Entries)
	}
}

func TestNoClaimRefForATemporaryClaim(t *testing.T) {
	for claim, reserved := range map[string]bool{primeClaim: false, "prime-numbers": true} {
		v := record.Recoverable{Volume: volume.Volume{ID: "tank/pvc-1"}, Name: "pvc-1", Protocol: volume.NFS}
		v.Owner.Namespace, v.Owner.Claim = "populator", claim
		list, warnings := PersistentVolumes(driver, []record.Recoverable{v}, Classes{volume.NFS: "tarn-nfs"})
		if spec := list[0].Spec; (spec.ClaimRef != nil) != reserved || (spec.StorageClass != "") != reserved || (len(warnings) == 0) != reserved {
			t.Errorf("%s: %+v, %q", claim, spec, warnings)
		}
	}
}
