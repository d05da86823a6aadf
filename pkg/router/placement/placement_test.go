package placement

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/tarn-csi/tarn/pkg/kube"
)

// world simulates the API server and two pools for one name. Between the steps of a call, the other
// router can run a whole call, a late request can arrive, and the janitor can sweep.
type world struct {
	Store
	t      *testing.T
	random *rand.Rand
	// omitted names a step of the protocol that has no effect.
	omitted           string
	lease, pv         kube.Placement
	versions, running int
	late              []string
	volumes           map[string]bool
}

var errLost = errors.New("the reply was lost")

func (w *world) interfere() {
	switch n := w.random.IntN(6); {
	case n == 0 && w.running < 2:
		w.call()
	case n == 1 && len(w.late) > 0:
		w.volumes[w.late[0]], w.late = true, w.late[1:]
	case n == 2:
		if err := (&Janitor{Store: w}).sweep(w.t.Context(), time.Now()); err != nil {
			w.t.Fatal(err)
		}
	}
}

func (w *world) call() {
	w.running++
	pools := [][]string{{"a", "b"}, {"b", "a"}, nil}[w.random.IntN(3)]
	_ = Place(w.t.Context(), w, Request{Name: "v", Candidates: pools, Refusal: errLost, Send: w.send}) // only the volumes count
	w.running--
}

func (w *world) send(pool string) error {
	w.interfere()
	defer w.interfere()
	n := w.random.IntN(5)
	switch {
	case n < 2 && !w.volumes[pool]:
		return status.Error(codes.ResourceExhausted, "full")
	case n == 2:
		w.late = append(w.late, pool)
		return errLost
	}
	if w.volumes[pool] = true; n == 3 {
		return errLost
	}
	w.pv.Pool = pool
	return nil
}

func (w *world) write(pool string) {
	w.versions++
	w.lease = kube.Placement{Pool: pool, Version: strconv.Itoa(w.versions)}
}

func (w *world) Create(_ context.Context, _, pool string) (kube.Placement, bool, error) {
	defer w.interfere()
	if w.lease.Pool != "" && w.omitted != "record" {
		return kube.Placement{}, false, nil
	}
	w.write(pool)
	return w.lease, true, nil
}

func (w *world) Touch(context.Context, string) (kube.Placement, bool, error) {
	defer w.interfere()
	if w.omitted != "touch" {
		w.write(w.lease.Pool)
	}
	return w.lease, w.lease.Pool != "", nil
}

func (w *world) Delete(_ context.Context, p kube.Placement) (bool, error) {
	if p != w.lease && w.omitted != "precondition" {
		return false, nil
	}
	w.lease = kube.Placement{}
	return true, nil
}

func (w *world) List(context.Context) ([]kube.Placement, error) {
	return []kube.Placement{w.lease}, nil
}

// Provisioned always answers the janitor, whose Leases have no name here.
func (w *world) Provisioned(_ context.Context, name string) (kube.Placement, bool, error) {
	return w.pv, w.pv.Pool != "" && (name == "" || w.omitted != "lookup"), nil
}

func TestOneNameGivesOneVolumeOnlyWithEveryStep(t *testing.T) {
	for _, omitted := range []string{"", "record", "touch", "precondition", "lookup"} {
		var doubled []uint64
		for seed := range uint64(5000) {
			w := &world{t: t, random: rand.New(rand.NewPCG(seed, 0)), omitted: omitted, volumes: map[string]bool{}}
			for range 6 {
				w.call()
			}
			if len(w.volumes) > 1 {
				doubled = append(doubled, seed)
			}
		}
		if (len(doubled) == 0) != (omitted == "") {
			t.Errorf("without the step %q, these seeds give two volumes: %v", omitted, doubled)
		}
	}
}
