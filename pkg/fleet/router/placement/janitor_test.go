package placement

import (
	"errors"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakekube"
)

// placedInA returns a cluster in which the name v has a Lease for the pool a.
func placedInA(t *testing.T) (*fakekube.Cluster, Store) {
	cluster := &fakekube.Cluster{}
	account, err := kube.OpenAccount(fakekube.Serve(t, cluster))
	if err != nil {
		t.Fatal(err)
	}
	store := kube.Placements{API: account, Driver: "tarn.example"}
	if _, _, err := store.Create(t.Context(), "v", "a"); err != nil {
		t.Fatal(err)
	}
	return cluster, store
}

func TestALeaseIsRemovedAnHourAfterItsPersistentVolumeExists(t *testing.T) {
	cluster, store := placedInA(t)
	j, placed := &Janitor{Store: store}, time.Now()
	sweep := func(at time.Time, leases, unbound int) {
		t.Helper()
		if err := j.sweep(t.Context(), at); err != nil || cluster.Count(fakekube.Leases) != leases || len(j.Unbound()) != unbound {
			t.Errorf("got %d Leases, the findings %v and the error %v", cluster.Count(fakekube.Leases), j.Unbound(), err)
		}
	}
	sweep(placed.Add(55*time.Minute), 1, 0)
	sweep(placed.Add(time.Hour), 1, 1)
	cluster.Put(fakekube.Volumes, "v", map[string]any{"csi": map[string]string{"driver": "tarn.example", "volumeHandle": "a/v"}})
	sweep(placed.Add(time.Hour), 1, 0)
	sweep(time.Now().Add(time.Hour), 0, 0)
}

func TestALeaseIsRemovedOnlyWithItsOwnVolume(t *testing.T) {
	cluster, store := placedInA(t)
	for _, step := range []struct {
		pool   string
		answer error
		leases int
	}{{"a", errLost, 1}, {"b", nil, 1}, {"a", nil, 0}, {"a", nil, 0}} {
		err := Remove(t.Context(), store, volume.ID{Pool: step.pool, Component: "v"}, func() error { return step.answer })
		if n := cluster.Count(fakekube.Leases); !errors.Is(err, step.answer) || n != step.leases {
			t.Errorf("%+v: got %v and %d Leases", step, err, n)
		}
	}
}
