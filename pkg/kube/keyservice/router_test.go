package keyservice

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/status"
)

type fakeRouter struct{ unconfirmed error }

func (r fakeRouter) CheckKey() error { return r.unconfirmed }

// replica is a running router, and a node that reaches only this replica.
type replica struct {
	*Keeper
	*ZoneFetcher
	keys *Fetcher
	dir  fstest.MapFS
	stop func()
}

func (w *world) startRouter(t *testing.T, router fakeRouter) replica {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	k := w.keeper(t)
	k.Router, k.Authority, k.Listen = router, echo{}, func() (net.Listener, error) { return l, nil }
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { k.Run(ctx) })
	dir := fstest.MapFS{tokenFile: {Data: []byte(validToken)}, addressesFile: {Data: []byte(l.Addr().String())}, certificateFile: {}}
	r := replica{
		Keeper: k, dir: dir, stop: func() { cancel(); running.Wait() },
		ZoneFetcher: &ZoneFetcher{Dir: dir, Node: "worker-1", CacheFile: filepath.Join(t.TempDir(), "zone"), Log: k.Log},
		keys:        &Fetcher{Dir: dir, Node: "worker-1", CacheFile: filepath.Join(t.TempDir(), "key"), Log: k.Log},
	}
	t.Cleanup(r.stop)
	w.project(t, r)
	return r
}

// project waits until a replica publishes a new certificate, and passes it to the replica's node.
func (w *world) project(t *testing.T, r replica) {
	t.Helper()
	for timeout := time.After(time.Minute); ; {
		select {
		case data := <-w.published:
			if file := r.dir[certificateFile]; data[addressesFile] == string(r.dir[addressesFile].Data) && data[certificateFile] != string(file.Data) {
				file.Data = []byte(data[certificateFile])
				return
			}
		case <-timeout:
			t.Fatal(r.Problems())
		}
	}
}

func (r replica) wantZone(ctx context.Context, t *testing.T, want string) {
	t.Helper()
	if got, err := r.Zone(ctx); got != want || err != nil {
		t.Errorf("got the zone %q, %v; want %q", got, err, want)
	}
}

func TestRoutersWaitForTheSecret(t *testing.T) {
	w := &world{published: make(chan map[string]string, 8), user: "tank", refusal: errors.New("a later pool has another key")}
	a, b := w.startRouter(t, fakeRouter{}), w.startRouter(t, fakeRouter{errors.New("not confirmed")})
	if got := a.Problems()[status.MasterKeyMissing]; !strings.Contains(got, "kubectl create secret generic tarn-master-key --from-file=master.key") {
		t.Errorf("the problem is %q", got)
	}
	if err := a.keys.refresh(t.Context()); !errors.Is(err, errNoMaster) {
		t.Errorf("a key without a Secret: %v", err)
	}
	master := make(chap.Key, chap.KeySize)
	must(t, a.API.CreateSecret(t.Context(), a.Secret, map[string][]byte{SecretEntry: []byte(master.Hex())}))
	w.project(t, a)
	w.project(t, b)
	must(t, a.keys.refresh(t.Context()))
	wantKey(t, a.keys, chap.NodeKey(master, "worker-1"))
	if got := a.Problems(); got[status.MasterKeyMissing] != "" || got[status.MasterKeyRefused] == "" {
		t.Errorf("the problems are %q", got)
	}
	b.dir[certificateFile] = a.dir[certificateFile]
	if err := b.keys.refresh(t.Context()); !strings.Contains(message(err), "not confirmed") {
		t.Errorf("the other replica gives %v", err)
	}
}

func TestZonesNeedNoMasterKey(t *testing.T) {
	w := &world{published: make(chan map[string]string, 8)}
	r := w.startRouter(t, fakeRouter{})
	for _, zone := range []string{"", "a", "b"} {
		w.mu.Lock()
		w.zone, w.nodeFailures = zone, 1
		w.mu.Unlock()
		r.wantZone(t.Context(), t, zone)
	}
	problem, before := r.Problems()[status.MasterKeyMissing], r.keys.refresh(t.Context())
	r.stop()
	if after := r.keys.refresh(t.Context()); !errors.Is(before, errNoMaster) || !errors.Is(after, errNoMaster) {
		t.Errorf("the node asks again for a key: %v, then %v", before, after)
	}
	if w.secret != nil || problem != "" {
		t.Errorf("the router has the Secret %s and the problem %q", w.secret, problem)
	}

	expired, cancel := context.WithCancel(t.Context())
	cancel()
	r.wantZone(expired, t, "b")
	r.Node = "cloned-machine"
	if zone, err := r.Zone(expired); !errors.Is(err, fault.Unavailable) {
		t.Errorf("without an answer or a cache: %q, %v", zone, err)
	}
}

// serveNode answers a request for the Node, after nodeFailures unreadable answers.
func (w *world) serveNode() string {
	if w.nodeFailures--; w.nodeFailures >= 0 {
		return "damaged"
	}
	return fmt.Sprintf(`{"metadata": {"labels": {"topology.kubernetes.io/zone": %q}}}`, w.zone)
}
