package watch

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/volume"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// api is an API server with the claim shop/data. A version is an index of history.
type api struct {
	mu      sync.Mutex
	claim   kube.Claim
	history []kube.ClaimChange
	// oldest is the first version that can be watched.
	oldest int
	notes  map[string]kube.Note
	events []string
	// failures has a status for "claims" or "notes". isSilent stops the open watches until the next list.
	failures map[string]int
	isSilent bool
	// changed is closed and replaced by each change.
	changed chan struct{}
}

// lag is the delay of each change in a watch.
const lag = time.Second

func (a *api) failure(of string) error {
	if code := a.failures[of]; code != 0 {
		return &apierrors.StatusError{ErrStatus: metav1.Status{Code: int32(code)}}
	}
	return nil
}

func (a *api) Claims(context.Context) (list []kube.Claim, _ string, _ error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.isSilent = false; a.claim.UID != "" {
		list = append(list, a.claim)
	}
	return list, strconv.Itoa(len(a.history)), a.failure("claims")
}

func (a *api) WatchClaims(ctx context.Context, version string, handle func(kube.ClaimChange)) error {
	next, err := strconv.Atoi(version)
	for err == nil && retry.Sleep(ctx, lag) {
		var due []kube.ClaimChange
		a.mu.Lock()
		if err = a.failure("claims"); err == nil && next < a.oldest {
			err = apierrors.NewResourceExpired("too old")
		}
		if err == nil && !a.isSilent {
			due, next = a.history[next:], len(a.history)
		}
		changed := a.changed
		a.mu.Unlock()
		for _, c := range due {
			handle(c)
		}
		if err == nil {
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	}
	return err
}

func (a *api) Notes(context.Context) ([]kube.Note, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Collect(maps.Values(a.notes)), a.failure("notes")
}

func (a *api) changeNotes(change func()) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	err := a.failure("notes")
	if err == nil {
		change()
	}
	return err
}

func (a *api) SaveNote(_ context.Context, n kube.Note) error {
	return a.changeNotes(func() { a.notes[n.Claim] = n })
}

func (a *api) DeleteNote(_ context.Context, claim string) error {
	return a.changeNotes(func() { delete(a.notes, claim) })
}

func (a *api) RecordEvent(_ context.Context, _ kube.Claim, _, message string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.events = append(a.events, message)
	return nil
}

// change carries out a step that only affects the API server.
func (a *api) change(step, value string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	close(a.changed)
	a.changed = make(chan struct{})
	c := kube.ClaimChange{Claim: a.claim, Version: strconv.Itoa(len(a.history) + 1)}
	switch step {
	case "create":
		c.Claim = kube.Claim{Reference: kube.Reference{Namespace: "shop", Name: "data", UID: c.Version}}
		fallthrough
	case "annotate":
		c.Annotations = map[string]string{volume.RebindAnnotation: value}
	case "bind":
		c.HasVolume, c.VolumeName = true, "pvc-1"
	case "delete":
		c.IsGone = true
	case "compact":
		a.oldest = len(a.history)
		return
	case "forget":
		clear(a.notes)
		return
	case "silence":
		a.isSilent = true
		return
	case "claims", "notes":
		a.failures[step], _ = strconv.Atoi(value)
		return
	default:
		panic(step)
	}
	if a.claim, a.history = c.Claim, append(a.history, c); c.IsGone {
		a.claim = kube.Claim{}
	}
}

// play runs steps of the form NAME or NAME=VALUE. "gets" expects the annotation that the current claim inherits.
func play(t *testing.T, script string) {
	synctest.Test(t, func(t *testing.T) {
		a := &api{notes: map[string]kube.Note{}, failures: map[string]int{}, changed: make(chan struct{})}
		var w *Claims
		stop := func() {}
		for i, text := range strings.Fields(script) {
			step, value, _ := strings.Cut(text, "=")
			want := func(got any) {
				if fmt.Sprint(got) != value {
					t.Fatalf("step %d is %s, but got %v", i, text, got)
				}
			}
			switch step {
			case "start":
				stop()
				var ctx context.Context
				ctx, stop = context.WithCancel(t.Context())
				w = New(Config{API: a, Events: true, Log: quiet.Logger()})
				go w.Run(ctx)
			case "stop":
				stop()
			case "wait":
				d, _ := time.ParseDuration(value)
				time.Sleep(max(d, 2*saveInterval))
			case "gets":
				got, err := w.Inherited(t.Context(), a.claim)
				if err != nil {
					got = "error"
				}
				want(got)
			case "pending":
				want(len(w.Pending()))
			case "user":
				want(w.UserOf("tank/pvc-1") + w.UserOf("tank/other-pvc-1"))
			case "stored":
				want(len(a.notes))
			case "events":
				want(len(a.events))
			case "says":
				if !strings.Contains(strings.Join(a.events, " "), value) {
					t.Fatalf("the events %q lack %q", a.events, value)
				}
			default:
				a.change(step, value)
			}
			synctest.Wait()
		}
		stop()
	})
}
