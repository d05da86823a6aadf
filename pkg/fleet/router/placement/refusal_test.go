package placement

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/test/fake/fakekube"
)

var errFull = status.Error(codes.ResourceExhausted, "full")

// refusedByA is like placedInA, but the pool has refused every request since a time.
func refusedByA(t *testing.T, since time.Time) (*fakekube.Cluster, Store) {
	cluster, store := placedInA(t)
	p, _, findErr := store.Find(t.Context(), "v")
	if _, ok, err := store.SetRefused(t.Context(), p, since); !ok {
		t.Fatal(findErr, err)
	}
	return cluster, store
}

func TestARefusedNameMovesOnceNoRequestCanArrive(t *testing.T) {
	for _, c := range []struct {
		age     time.Duration
		answers []error
		want    error
	}{
		{time.Minute, []error{errFull, errFull}, fault.Exhausted},
		{settleTime, []error{errFull}, nil},
		{settleTime, []error{errLost, errFull}, fault.Exhausted},
	} {
		_, store := refusedByA(t, time.Now().Add(-c.age))
		var err error
		for _, answer := range c.answers {
			err = Place(t.Context(), store, Request{Name: "v", Candidates: []string{"b", "a"}, Send: func(pool string, _ bool) (bool, error) {
				return true, map[string]error{"a": answer}[pool]
			}})
		}
		if !errors.Is(err, c.want) {
			t.Errorf("%+v gives %v", c, err)
		}
	}
}

func TestRetriesKeepTheTimeOfTheFirstRefusal(t *testing.T) {
	since := time.Now().Add(-time.Minute).Truncate(time.Second)
	_, store := refusedByA(t, since)
	refusal := Place(t.Context(), store, Request{Name: "v", Send: func(string, bool) (bool, error) { return true, errFull }})
	if p, _, err := store.Find(t.Context(), "v"); !p.Refused.Equal(since) {
		t.Errorf("got %+v, %v after %v", p, err, refusal)
	}
}

func TestARefusalIsNotFinalDuringAnotherCall(t *testing.T) {
	_, store := placedInA(t)
	for _, name := range []string{"v", "new"} {
		err := Place(t.Context(), store, Request{Name: name, Candidates: []string{"a"}, Send: func(string, bool) (bool, error) {
			if _, err := touch(t.Context(), store, name); err != nil {
				t.Error(err)
			}
			return true, status.Error(codes.NotFound, "no source")
		}})
		if fault.Kind(err) != fault.Busy {
			t.Errorf("%s gives %v", name, err)
		}
	}
}

func TestACallThatEndsUnsentLeavesNoLease(t *testing.T) {
	cluster, store := placedInA(t)
	ctx, cancel := context.WithCancel(t.Context())
	err := Place(ctx, store, Request{Name: "new", Candidates: []string{"a"}, Send: func(string, bool) (bool, error) {
		cancel()
		return false, errLost
	}})
	if cluster.Count(fakekube.Leases) != 1 {
		t.Errorf("the Lease remains after %v", err)
	}
}

func TestOnlyAPoolThatDeferredIsTriedAgain(t *testing.T) {
	_, store := placedInA(t)
	var tried string
	err := Place(t.Context(), store, Request{Name: "new", Candidates: strings.Fields("a b a b c d e f"), Send: func(pool string, isListedAgain bool) (bool, error) {
		if tried += pool; pool == "a" && isListedAgain {
			return false, ErrDeferred
		}
		return true, errFull
	}})
	if tried != "abacde" || !errors.Is(err, errFull) {
		t.Errorf("the pools %s give %v", tried, err)
	}
}

func TestARefusedLeaseIsRemovedIfItHasNoVolume(t *testing.T) {
	cluster, store := refusedByA(t, time.Now())
	for _, c := range []struct {
		isAbsent bool
		err      error
		leases   int
	}{{false, nil, 1}, {false, errLost, 1}, {true, nil, 0}} {
		j := &Janitor{Store: store, Log: quiet.Logger(), IsAbsent: func(context.Context, string, string) (bool, error) { return c.isAbsent, c.err }}
		if err := j.sweep(t.Context(), time.Now().Add(keepFor)); err != nil || cluster.Count(fakekube.Leases) != c.leases || len(j.Unbound()) != c.leases {
			t.Errorf("%+v gives the findings %v and the error %v", c, j.Unbound(), err)
		}
	}
}
