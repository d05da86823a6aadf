package joining

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/authority"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/store"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/test/fake/fakekube"
	"github.com/tarn-csi/tarn/test/poll"
)

// twoRouters starts two routers at once. The API server needs the real clock.
func twoRouters(t *testing.T) (s *site, cluster *fakekube.Cluster, q, r *machine) {
	s, cluster = &site{T: t}, &fakekube.Cluster{}
	account, err := kube.OpenAccount(fakekube.Serve(t, cluster))
	s.must(err)
	s.api = account
	q, r = s.machine(certs.Router, "q").announce(oneHost), s.router(oneHost)
	poll.Until(t, "both routers have certificates", func() bool { return q.id.CA() != nil && r.id.CA() != nil })
	s.equal("CA", q.id.CA(), r.id.CA())
	return s, cluster, q, r
}

func TestATokenOutlivesItsRouter(t *testing.T) {
	s, _, q, r := twoRouters(t)
	a := s.host("a")
	request := q.invite(a)
	request.Timeout = poll.DefaultLimit
	q.stop()
	s.must(a.join(request))
	s.equal("list", r.list(), "a joined, q* joined, r* joined")
}

func TestRoutersLoseNoChange(t *testing.T) {
	s, _, q, r := twoRouters(t)
	var all sync.WaitGroup
	errs := make([]error, 10)
	for i := range errs {
		all.Go(func() {
			_, errs[i] = []*machine{q, r}[i%2].Remove(t.Context(), authority.Target{Name: fmt.Sprint("n", i), Force: true})
		})
	}
	all.Wait()
	s.must(errors.Join(errs...))
	s.equal("removals", strings.Count(r.list(), "removed"), len(errs))
}

func TestADeletedSecretReturns(t *testing.T) {
	s, cluster, q, r := twoRouters(t)
	ca := r.id.CA()
	s.stop()
	r.remove("a")
	cluster.Delete(fakekube.Secrets, "authority.json")
	s.has(q.list(), "a not joined") // this router has missed the removal
	r.start()
	poll.Until(t, "the removal has returned", func() bool { return strings.Contains(q.list(), "a removed") })
	next := s.router(oneHost)
	poll.Until(t, "a new pod has a certificate", func() bool { return next.id.CA() != nil })
	s.equal("CA", next.id.CA(), ca)
}

func TestARemovedRouterCannotRemoveTheLastHolder(t *testing.T) {
	s, _, q, r := twoRouters(t)
	o := r.remove("q")
	s.has(o.Open, "q had the CA")
	s.has(o.Warnings, "q has run a router")
	poll.Until(t, "the router has noticed its removal", func() bool { return q.CheckNotRemoved() != nil })
	s.must(r.CheckNotRemoved())
	s.has(q.Allow(t.Context(), "q"), "start a holder of the CA on another machine")
	s.has(errorOf(q.Remove(t.Context(), authority.Target{Name: "r"})), "q was removed")
}

func TestAStoreRefusesAStaleVersion(t *testing.T) {
	s, _, _, r := twoRouters(t)
	for _, place := range []store.Store{store.File(r.path("new/value")), store.Secret{API: s.api, Name: "new", Entry: "value"}} {
		for _, step := range [][2]string{{"", "first"}, {"first", "second"}, {"second", "third"}} {
			data, version, err := place.Load(t.Context())
			s.must(errors.Join(err, place.Save(t.Context(), []byte(step[1]), version)))
			s.equal(place.String(), string(data), step[0])
			s.equal(place.String(), place.Save(t.Context(), []byte("late"), version), store.ErrConflict)
		}
	}
}
