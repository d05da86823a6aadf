package keyservice

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	logs "github.com/sirupsen/logrus/hooks/test"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/test/fake/fakekube"
)

// world is a fake API server and a fake controller service.
type world struct {
	mu           sync.Mutex
	secret       []byte
	published    chan map[string]string
	user         string
	unreadable   error
	refusal      error
	zone         string
	nodeFailures int
}

func (w *world) EarlierKeyUser(context.Context) (string, error) { return w.user, w.unreadable }
func (w *world) SetMasterKey(chap.Key)                          {}
func (w *world) MasterKeyError() error                          { return w.refusal }

// validToken is the status of a TokenReview. The fake API server returns each token as its status.
const validToken = `{"authenticated": true, "audiences": ["tarn-key-service"], "user": {"username": "system:serviceaccount:tarn:tarn-node", "extra": {` +
	`"authentication.kubernetes.io/pod-name": ["pod"], "authentication.kubernetes.io/pod-uid": ["uid-1"], "authentication.kubernetes.io/node-name": ["worker-1"]}}}`

func (w *world) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	w.mu.Lock()
	defer w.mu.Unlock()
	body, _ := io.ReadAll(r.Body)
	var object struct {
		Data map[string]string
		Spec struct{ Token string }
	}
	_ = json.Unmarshal(body, &object) // a GET has no body
	answer := "{}"
	switch r.Method + " " + path.Base(r.URL.Path) {
	case "POST secrets":
		if w.secret != nil {
			out.WriteHeader(http.StatusConflict)
		} else {
			w.secret = body
		}
	case "GET tarn-master-key":
		if answer = string(w.secret); answer == "" {
			out.WriteHeader(http.StatusNotFound)
		}
	case "PATCH tarn-key-service":
		select {
		case w.published <- object.Data:
		default:
		}
	case "POST tokenreviews":
		answer = fmt.Sprintf(`{"status": %s}`, object.Spec.Token)
	case "GET worker-1":
		answer = w.serveNode()
	case "GET pod":
		answer = `{"metadata": {"uid": "uid-1"}, "spec": {"nodeName": "worker-1"}}`
	}
	_, _ = io.WriteString(out, answer)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (w *world) keeper(t *testing.T) *Keeper {
	account, err := kube.OpenAccount(fakekube.Serve(t, w))
	must(t, err)
	log, _ := logs.NewNullLogger()
	return &Keeper{
		API: account, Pools: w, Secret: "tarn-master-key", ConfigMap: "tarn-key-service", NodeAccount: "tarn-node",
		HostAccount: "tarn-controller",
		Hosts:       []string{"127.0.0.1"}, Listen: func() (net.Listener, error) { return net.Listen("tcp", "127.0.0.1:0") }, Log: log,
	}
}

// start runs a controller in a new cluster. It returns a node without a key, the key that this
// node should get, and a function that stops the controller.
func start(t *testing.T) (*Fetcher, chap.Key, func()) { return startWith(t, nil) }

func startWith(t *testing.T, authority Authority) (*Fetcher, chap.Key, func()) {
	w := &world{published: make(chan map[string]string, 1)}
	k := w.keeper(t)
	k.Authority = authority
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	var running sync.WaitGroup
	running.Go(func() { k.Run(ctx) })
	stop := func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	dir := fstest.MapFS{tokenFile: {Data: []byte(validToken)}}
	select {
	case data := <-w.published:
		for name, text := range data {
			dir[name] = &fstest.MapFile{Data: []byte(text)}
		}
	case <-ctx.Done():
		t.Fatal(k.Problems())
	}
	master, err := w.keeper(t).obtainMaster(ctx) // as after a restart
	must(t, err)
	if _, again, err := certificate(master); err != nil || (again == string(dir[certificateFile].Data)) != (authority == nil) {
		t.Fatalf("the master key alone must give the certificate, except with a CA: %v", err)
	}
	return &Fetcher{Dir: dir, Node: "worker-1", CacheFile: filepath.Join(t.TempDir(), "state/key"), Log: k.Log}, chap.NodeKey(master, "worker-1"), stop
}

func TestIdleConnectionsDoNotBlockTheService(t *testing.T) {
	f, want, _ := start(t)
	var idle []net.Conn
	for range 200 {
		conn, err := net.Dial("tcp", string(f.Dir.(fstest.MapFS)[addressesFile].Data))
		must(t, err)
		defer conn.Close()
		idle = append(idle, conn)
	}
	ctx, cancel := context.WithTimeout(t.Context(), requestTimeout*2/3)
	defer cancel()
	must(t, f.refresh(ctx))
	wantKey(t, f, want)
	deadline, _ := ctx.Deadline()
	for _, conn := range idle {
		must(t, conn.SetDeadline(deadline))
		if _, err := conn.Read(make([]byte, 1)); os.IsTimeout(err) {
			t.Fatal("an idle connection is still open")
		}
	}
}

func wantKey(t *testing.T, f *Fetcher, want chap.Key) {
	t.Helper()
	if got, err := f.Key(); got.Hex() != want.Hex() || (err == nil) != (want != nil) {
		t.Fatalf("got the key %q, %v; want %q", got.Hex(), err, want.Hex())
	}
}

func TestNoNewMasterKeyIfAnEarlierOneMayExist(t *testing.T) {
	for want, w := range map[string]*world{
		`sessions of pool "tank": restore`: {user: "tank"},
		"until every pool is readable":     {unreadable: errors.New("import it")},
		"no valid entry master.key":        {secret: []byte(`{"data": {"key": "eA=="}}`)},
	} {
		before := string(w.secret)
		if _, err := w.keeper(t).obtainMaster(t.Context()); !strings.Contains(message(err), want) || string(w.secret) != before {
			t.Errorf("got %v and the Secret %s; want %q", err, w.secret, want)
		}
	}
}

func TestNodeKeepsItsKeyWhileTheControllerIsDown(t *testing.T) {
	f, key, stop := start(t)
	wantKey(t, f, nil)
	must(t, f.refresh(t.Context()))
	stop()
	if st, err := os.Stat(f.CacheFile); err != nil || st.Mode() != 0o600 {
		t.Errorf("the cache is %v, %v", st, err)
	}
	wantKey(t, &Fetcher{Dir: f.Dir, Node: f.Node, CacheFile: f.CacheFile}, key)
	wantKey(t, &Fetcher{Dir: fstest.MapFS{}, Node: f.Node, CacheFile: f.CacheFile}, key)
	wantKey(t, &Fetcher{Dir: f.Dir, Node: "cloned-machine", CacheFile: f.CacheFile}, nil)
}

func TestNodeFollowsARotatedKey(t *testing.T) {
	f, key, _ := start(t)
	f.Fallback = chap.Key("made by hand")
	wantKey(t, f, f.Fallback)
	must(t, f.refresh(t.Context()))
	wantKey(t, f, key)

	rotated, key, _ := start(t)
	f.Dir.(fstest.MapFS)[addressesFile] = rotated.Dir.(fstest.MapFS)[addressesFile]
	if err := f.refresh(t.Context()); !strings.Contains(message(err), "certificate") {
		t.Errorf("a server with an unpublished certificate: %v", err)
	}
	f.Dir = rotated.Dir
	if _, current := f.cached(); current {
		t.Error("the old key counts as current")
	}
	must(t, os.WriteFile(f.CacheFile, []byte("damaged"), 0o600))
	must(t, f.refresh(t.Context()))
	wantKey(t, f, key)
}

func TestOnlyTheTokenOfANodePodGetsAKey(t *testing.T) {
	f, _, _ := start(t)
	for want, change := range map[string][]string{
		"403 Forbidden":              {"true", "false"},
		"not valid for the audience": {"tarn-key-service", "api"},
		"does not belong":            {":tarn:", ":default:"},
		"service account tarn-node":  {"tarn-node", "default"},
		"not bound to a pod":         {"pod-name", "other"},
		"runs on node worker-2":      {"worker-1", "worker-2"},
		"runs on no node":            {"node-name", "other", "uid-1", "uid-2"},
		"":                           {"node-name", "other"}, // Kubernetes 1.29
	} {
		f.Dir.(fstest.MapFS)[tokenFile].Data = []byte(strings.NewReplacer(change...).Replace(validToken))
		if err := f.refresh(t.Context()); (err == nil) != (want == "") || !strings.Contains(message(err), want) {
			t.Errorf("%q: got %v, want %q", change, err, want)
		}
	}
}

func TestRefusedMasterKeyReachesNoNode(t *testing.T) {
	k := (&world{refusal: errors.New("another key")}).keeper(t)
	request, response := httptest.NewRequest(http.MethodGet, keyPath, nil), httptest.NewRecorder()
	request.Header.Set("Authorization", "Bearer "+validToken)
	k.Master = chap.Key("wrong")
	k.answer(response, request)
	if response.Code != http.StatusServiceUnavailable || k.Problems()[status.MasterKeyRefused] != "another key" {
		t.Errorf("got %d, with the problems %v", response.Code, k.Problems())
	}
}
