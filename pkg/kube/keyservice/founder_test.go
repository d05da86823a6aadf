package keyservice

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/fstest"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/test/fake/fakekube"
	"github.com/tarn-csi/tarn/test/poll"
)

// keyless is a router whose hosts have no master key.
type keyless struct{}

func (keyless) CheckKey() error { return nil }

func tokenOf(account, node string) string {
	return strings.NewReplacer("tarn-node", account, "worker-1", node).Replace(validToken)
}

func (w *world) storedSecret() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return string(w.secret)
}

func TestARouterCreatesTheMasterKeyForTheFirstHost(t *testing.T) {
	w := &world{published: make(chan map[string]string, 1)}
	router := w.keeper(t)
	router.Router, router.Authority, router.Founder = keyless{}, echo{}, "a"
	ctx, cancel := context.WithTimeout(t.Context(), poll.DefaultLimit)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { router.Run(ctx) })
	dir := fstest.MapFS{tokenFile: {Data: []byte(tokenOf("tarn-controller", "a"))}}
	select {
	case data := <-w.published:
		for name, text := range data {
			dir[name] = &fstest.MapFile{Data: []byte(text)}
		}
	case <-ctx.Done():
		t.Fatal(router.Problems())
	}

	account, err := kube.OpenAccount(fakekube.Serve(t, http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			t.Errorf("the host's account may only read, but sent %s %s", r.Method, r.URL)
		}
		w.ServeHTTP(out, r)
	})))
	must(t, err)
	pools := &world{}
	host := &Keeper{API: account, Pools: pools, Secret: router.Secret, Log: router.Log}
	host.Enroller = &Enroller{Dir: dir, Role: certs.Host, Node: "a", Log: host.Log, Enroll: func(func([]byte) ([]byte, error)) error { return nil }}
	if host.identity(ctx) != nil || host.Problems()[status.MasterKeyMissing] != "" {
		t.Errorf("before its certificate, the host has a key or the problems %v", host.Problems())
	}
	running.Go(func() { host.Enroller.Run(ctx) })
	poll.Until(t, "the host has its certificate", host.Enroller.hasEnrolled.Load)
	for user, unreadable := range map[string]error{"tank": nil, "": errors.New("the pool is missing")} {
		pools.user, pools.unreadable = user, unreadable
		if host.identity(ctx) != nil || w.storedSecret() != "" {
			t.Fatal("a pool can have an earlier key, but there is a new one")
		}
	}
	pools.user, pools.unreadable = "", nil
	key := host.identity(ctx)
	if stored, err := router.readMaster(ctx); err != nil || key == nil || key.Hex() != stored.Hex() {
		t.Errorf("the host lacks the key of the Secret: %v, %v", err, host.Problems())
	}
}

func TestOnlyTheFirstHostMakesARouterCreateTheMasterKey(t *testing.T) {
	w := &world{}
	k := w.keeper(t)
	k.Router, k.Authority = keyless{}, echo{}
	var first string
	for _, c := range []struct {
		founder, account, node string
		code                   int
	}{
		{"a", "tarn-node", "a", http.StatusForbidden},
		{"a", "tarn-controller", "b", http.StatusForbidden},
		{"", "tarn-controller", "a", http.StatusForbidden},
		{"stolen", "tarn-controller", "stolen", http.StatusServiceUnavailable},
		{"a", "tarn-controller", "a", http.StatusOK},
		{"a", "tarn-controller", "a", http.StatusOK},
	} {
		r, out := httptest.NewRequest(http.MethodGet, foundingPath, nil), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer "+tokenOf(c.account, c.node))
		k.Founder = c.founder
		k.answer(out, r)
		stored, isAllowed := w.storedSecret(), c.code == http.StatusOK
		if out.Code != c.code || isAllowed != (stored != "") || first != "" && stored != first || isAllowed && out.Body.String() != `{"node":"a"}`+"\n" {
			t.Errorf("%+v: got %d %s and the Secret %s", c, out.Code, out.Body, stored)
		}
		first = stored
	}
}
