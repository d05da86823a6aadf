//go:build guest && long

package backup

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// proxiedHost has a proxy before its S3 server, which can hold restic in the middle of its work.
type proxiedHost struct {
	*host
	held atomic.Pointer[hold]
}

// hold delays some requests. isLarge is true for the packs that have a volume's data.
type hold struct {
	applies  func(r *http.Request, isLarge bool) bool
	reach    func()
	released chan struct{}
}

func newProxiedHost(t *testing.T, settings string, kms ...string) *proxiedHost {
	g, s := &proxiedHost{}, newStore(t)
	s.settings = settings
	g.host = newHost(t, g.guard(s.serveS3()), kms...)
	return g
}

func (g *proxiedHost) guard(s *target) *target {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.address})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			panic(http.ErrAbortHandler)
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		stored, err := os.Stat(filepath.Dir(s.dir) + r.URL.Path)
		isLarge := len(body) >= changeBytes || err == nil && stored.Size() >= changeBytes
		if h := g.held.Load(); h != nil && h.applies(r, isLarge) {
			h.reach()
			select {
			case <-h.released:
			case <-r.Context().Done():
				return
			}
		}
		proxy.ServeHTTP(w, r)
	}))
	s.t.Cleanup(server.Close)
	s.address = server.Listener.Addr().String()
	return s
}

// pending is a command whose restic waits for the target.
type pending struct {
	release func()
	ended   chan error
}

// begin starts a command below `tarn backup`, and returns when restic uploads, downloads or deletes data.
func (g *proxiedHost) begin(command string) pending {
	g.Helper()
	method := map[string]string{"run": http.MethodPut, "restore": http.MethodGet, "verify": http.MethodGet, "forget": http.MethodDelete}[strings.Fields(command)[0]]
	reached, released := make(chan struct{}), make(chan struct{})
	g.held.Store(&hold{func(r *http.Request, isLarge bool) bool { return r.Method == method && isLarge }, sync.OnceFunc(func() { close(reached) }), released})
	p := pending{sync.OnceFunc(func() { close(released) }), make(chan error, 1)}
	go func() {
		_, err := g.try("backup " + command)
		p.ended <- err
	}()
	select {
	case <-reached:
	case err := <-p.ended:
		g.Fatalf("tarn backup %s has ended early: %v", command, err)
	}
	return p
}

// wait returns the command's error while the target still hangs.
func (p pending) wait() error {
	defer p.release()
	return <-p.ended
}

func (p pending) finish() error {
	p.release()
	return p.wait()
}

// pair creates a filesystem and a disk with one backup each, and returns their contents.
func (h *host) pair(parameters ...string) (claims []*claim, contents []string) {
	claims = []*claim{h.create("data", "nfs", 8*mib, parameters...), h.create("db", "block", 2*mib, parameters...)}
	contents = []string{claims[0].change(), claims[1].change()}
	h.backup("run shop/data shop/db", 2)
	return claims, contents
}

// wantBackup compares the last backup, by way of a temporary volume.
func (c *claim) wantBackup(content string) {
	c.Helper()
	trial := c.from(c.backup("restore shop/"+c.name+" --as trial/", 1)[0])
	c.wantContent(trial.path(), content)
	trial.remove()
}
