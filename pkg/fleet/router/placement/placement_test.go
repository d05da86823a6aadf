package placement

import (
	"context"
	"errors"
	"iter"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/tarn-csi/tarn/pkg/kube"
)

// world simulates the API server and two pools for one name. Its actors take turns in a random order.
type world struct {
	Store
	random *rand.Rand
	// omitted names a step of the protocol that has no effect.
	omitted   string
	lease, pv kube.Placement
	versions  int
	volumes   map[string]bool
	// actors resumes each actor, and suspend suspends the running one.
	actors  []func() (struct{}, bool)
	suspend func()
}

var errLost = errors.New("the reply was lost")

func (w *world) start(actor func()) {
	resume, _ := iter.Pull(func(yield func(struct{}) bool) { // play runs each actor to its end
		var suspend func()
		suspend = func() { yield(struct{}{}); w.suspend = suspend }
		w.suspend = suspend
		actor()
	})
	w.actors = append(w.actors, resume)
}

// play runs two routers and their janitors. Only the resulting volumes count, so it ignores the errors.
func (w *world) play(ctx context.Context) {
	for range 2 {
		w.start(func() {
			for range 4 {
				pools := [][]string{{"a", "b"}, {"b", "a"}, nil}[w.random.IntN(3)]
				_ = Place(ctx, w, Request{Name: "v", Candidates: pools, Refusal: errLost, Send: w.send})
			}
		})
		w.start(func() {
			for range 4 {
				_ = (&Janitor{Store: w, IsAbsent: w.isAbsent}).sweep(ctx, time.Now())
			}
		})
	}
	for len(w.actors) > 0 {
		i := w.random.IntN(len(w.actors))
		if _, isRunning := w.actors[i](); !isRunning {
			w.actors = slices.Delete(w.actors, i, i+1)
		}
	}
}

// request runs handle in a later step. It can lose the reply, and then the request can arrive much later.
func (w *world) request(handle func() (kube.Placement, bool)) (kube.Placement, bool, error) {
	w.suspend()
	switch w.random.IntN(12) {
	case 0:
		handle()
	case 1:
		w.start(func() {
			for range w.random.IntN(10) {
				w.suspend()
			}
			handle()
		})
	default:
		p, ok := handle()
		return p, ok, nil
	}
	return kube.Placement{}, false, errLost
}

// send finds a pool full half of the time. After a success, the provisioner creates the PersistentVolume.
func (w *world) send(pool string, _ bool) (bool, error) {
	if w.random.IntN(8) == 0 {
		return false, errLost
	}
	_, exists, err := w.request(func() (kube.Placement, bool) {
		if w.random.IntN(2) == 0 {
			w.volumes[pool] = true
		}
		return kube.Placement{}, w.volumes[pool]
	})
	switch {
	case exists:
		w.start(func() { w.pv.Pool = pool })
	case err == nil, w.omitted == "answer":
		return true, status.Error(codes.ResourceExhausted, "full")
	}
	return true, err
}

func (w *world) isAbsent(_ context.Context, pool, _ string) (bool, error) {
	return !w.volumes[pool], nil
}

func (w *world) write(pool string) {
	w.versions++
	w.lease = kube.Placement{Pool: pool, Version: strconv.Itoa(w.versions)}
}

func (w *world) Create(_ context.Context, _, pool string) (kube.Placement, bool, error) {
	return w.request(func() (kube.Placement, bool) {
		if w.lease.Pool != "" && w.omitted != "record" {
			return kube.Placement{}, false
		}
		w.write(pool)
		return w.lease, true
	})
}

func (w *world) Find(context.Context, string) (kube.Placement, bool, error) {
	return w.request(func() (kube.Placement, bool) { return w.lease, w.lease.Pool != "" })
}

func (w *world) SetRefused(_ context.Context, p kube.Placement, since time.Time) (kube.Placement, bool, error) {
	return w.request(func() (kube.Placement, bool) {
		if p.Version != w.lease.Version {
			return kube.Placement{}, false
		}
		if w.omitted != "touch" {
			w.write(w.lease.Pool)
		}
		if w.omitted == "wait" && !since.IsZero() {
			since = since.Add(-settleTime)
		}
		w.lease.Refused = since
		return w.lease, true
	})
}

func (w *world) Delete(_ context.Context, p kube.Placement) (bool, error) {
	_, deleted, err := w.request(func() (kube.Placement, bool) {
		if p.Version != w.lease.Version && w.omitted != "precondition" {
			return p, false
		}
		w.lease = kube.Placement{}
		return p, true
	})
	return deleted, err
}

func (w *world) List(context.Context) ([]kube.Placement, error) {
	p, _, err := w.request(func() (kube.Placement, bool) { return w.lease, true })
	return []kube.Placement{p}, err
}

// Provisioned always answers the janitor, whose Leases have no name here.
func (w *world) Provisioned(_ context.Context, name string) (kube.Placement, bool, error) {
	return w.request(func() (kube.Placement, bool) { return w.pv, w.pv.Pool != "" && (name == "" || w.omitted != "lookup") })
}

func TestOneNameGivesOneVolumeOnlyWithEveryStep(t *testing.T) {
	for _, omitted := range []string{"", "record", "touch", "precondition", "lookup", "answer", "wait"} {
		seed, isDoubled := uint64(0), false
		for ; seed < 10000 && !isDoubled; seed++ {
			w := &world{random: rand.New(rand.NewPCG(seed, 0)), omitted: omitted, volumes: map[string]bool{}}
			w.play(t.Context())
			isDoubled = len(w.volumes) > 1
		}
		if isDoubled != (omitted != "") {
			t.Errorf("without the step %q, after %d seeds, a name has two volumes: %v", omitted, seed, isDoubled)
		}
	}
}

func TestAnUnsentRequestMovesOnlyWithItsOwnLease(t *testing.T) {
	_, store := placedInA(t)
	for name, want := range map[string]error{"v": errLost, "new": nil} {
		if err := Place(t.Context(), store, Request{Name: name, Candidates: []string{"a", "b"}, Send: func(pool string, _ bool) (bool, error) {
			return pool == "b", map[string]error{"a": errLost}[pool]
		}}); !errors.Is(err, want) {
			t.Errorf("%s gives %v, want %v", name, err, want)
		}
	}
}
