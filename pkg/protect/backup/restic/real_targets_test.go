//go:build restic

package restic

import (
	"context"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/poll"
)

const (
	hang         = 0
	shortTimeout = 4 * time.Second
)

// server is a TLS proxy in front of rclone.
type server struct {
	*httptest.Server
	fault atomic.Pointer[func(*http.Request) (status int, applies bool)]
	hits  atomic.Int32
}

// answer makes the requests that match "METHOD PATH" fail with a status, or hang.
func (s *server) answer(pattern string, status int) {
	requests := regexp.MustCompile(pattern)
	s.hits.Store(0)
	s.fault.Store(new(func(r *http.Request) (int, bool) { return status, requests.MatchString(r.Method + " " + r.URL.Path) }))
}

func (s *server) heal() { s.answer("^$", hang) }

// serve moves the repository behind `rclone serve`.
func (f *fixture) serve(protocol string, flags ...string) *server {
	scheme := "rest:https://user:url-secret@"
	if protocol == "s3" {
		scheme, flags = "s3:https://", []string{"--auth-key=dummy-id,dummy-key"}
	}
	var address atomic.Pointer[url.URL]
	cmd := exec.CommandContext(f.t.Context(), "rclone", append([]string{"serve", protocol, "--config=", "--addr=127.0.0.1:0", filepath.Dir(f.dir)}, flags...)...)
	cmd.Env = []string{"HOME=" + f.t.TempDir()}
	cmd.Stderr = lines(func(line string) {
		if found := regexp.MustCompile(`http://127.0.0.1:\d+`).FindString(line); found != "" {
			address.CompareAndSwap(nil, must(url.Parse(found)))
		}
	})
	ok(f.t, cmd.Start())
	f.t.Cleanup(func() { cmd.Wait() })
	poll.Until(f.t, "rclone listens", func() bool { return address.Load() != nil })

	s, proxy := &server{}, httputil.NewSingleHostReverseProxy(address.Load())
	proxy.ErrorLog = log.New(io.Discard, "", 0)
	s.heal()
	s.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status, applies := (*s.fault.Load())(r)
		if !applies {
			proxy.ServeHTTP(w, r)
			return
		}
		s.hits.Add(1)
		io.Copy(io.Discard, r.Body)
		if status == hang {
			<-r.Context().Done()
			return
		}
		w.WriteHeader(status)
	}))
	f.t.Cleanup(s.Close)
	f.config.Repository = scheme + s.Listener.Addr().String() + "/bucket"
	f.config.Secrets = func() (Secrets, error) {
		return Secrets{f.env, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})}, nil
	}
	return s
}

func (f *fixture) put(data []byte) string {
	f.t.Helper()
	id, err := f.SaveBytes(f.t.Context(), ImageName, data, nil)
	ok(f.t, err)
	return id
}

func (f *fixture) putNew(ctx context.Context) error {
	return errOf(f.SaveBytes(ctx, ImageName, random(200<<10), nil))
}

func (f *fixture) files(pattern string) []string { return must(filepath.Glob(f.dir + "/" + pattern)) }

// stuck starts a call, and returns when one of its requests hangs. The result cancels the call.
func (s *server) stuck(t *testing.T, pattern string, call func(context.Context) error) (kill func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	s.answer(pattern, hang)
	go func() { done <- call(ctx) }()
	poll.Until(t, "a request hangs", func() bool { return s.hits.Load() > 0 })
	return func() {
		cancel()
		poll.Until(t, "the call returns", func() bool { return len(done) > 0 })
		is(t, <-done, context.Canceled)
		s.CloseClientConnections() // an unread request must not count for the next call
		s.heal()
	}
}

func TestInitOnS3(t *testing.T) {
	f, ctx := newFixture(t), t.Context()
	is(t, f.Init(ctx), ErrExists)
	f.serve("s3")
	is(t, f.Init(ctx), ErrExists)
	first := must(f.ID(ctx))
	f.config.Repository += "/new"
	is(t, f.putNew(ctx), ErrNoRepository)
	ok(t, f.Init(ctx))
	equal(t, must(f.ID(ctx)) == first, false)
	equal(t, must(f.Snapshots(ctx, "")), nil)
	f.env["AWS_SECRET_ACCESS_KEY"], f.config.Timeout = "other-key", shortTimeout
	fails(t, f.putNew(ctx), "check the target's credentials")
}

func TestWrongPassword(t *testing.T) {
	f, ctx := newFixture(t), t.Context()
	id := f.put(random(10))
	f.env["RESTIC_PASSWORD"] = "other"
	for _, err := range []error{f.putNew(ctx), f.ReadImage(ctx, id, 1<<20, io.Discard), f.Prune(ctx), errOf(f.Check(ctx, "")), errOf(f.Snapshots(ctx, ""))} {
		is(t, err, ErrWrongPassword)
	}
	delete(f.env, "RESTIC_PASSWORD")
	fails(t, f.putNew(ctx), "the password is missing")
}

func TestAppendOnly(t *testing.T) {
	f, ctx, data := newFixture(t), t.Context(), random(1000)
	ok(t, f.Forget(ctx, []string{f.put(random(1000))}))
	s := f.serve("restic", "--append-only")
	for range 3 {
		s.stuck(t, "POST .*/data/", f.putNew)()
		equal(t, len(f.files("locks/*")), 1)
	}
	f.verbs, f.Repository = nil, New(f.config)
	id := f.put(data)
	f.put(data)
	f.ran("unlock backup backup")
	equal(t, f.files("locks/*"), nil)
	equal(t, len(must(os.ReadDir(f.scratchRoot()))), 0)
	fails(t, f.Forget(ctx, []string{id}), allowDeletion)
	fails(t, f.Prune(ctx), allowDeletion)
	f.holds(id, data)
}

func TestKilledPruneOnS3(t *testing.T) {
	f, ctx, data := newFixture(t), t.Context(), random(1000)
	s := f.serve("s3")
	id := f.put(data)
	for _, step := range []string{"DELETE .*/index/", "DELETE .*/data/"} {
		ok(t, f.Forget(ctx, []string{f.put(random(1000))}))
		kill := s.stuck(t, step, f.Prune)
		f.holds(id, data)
		kill()
	}
	ok(t, f.Prune(ctx))
	equal(t, must(f.Check(ctx, "")), Damage{})
	f.holds(id, data)
}

func TestOnlyStaleLocksAreRemoved(t *testing.T) {
	f, ctx := newFixture(t), t.Context()
	kill := f.serve("restic").stuck(t, "POST .*/data/", f.putNew)
	f.config.LockWait = time.Nanosecond
	is(t, f.Prune(ctx), ErrLocked)
	f.ran("prune unlock prune")
	equal(t, len(f.files("locks/*")), 1)
	kill()
	ok(t, os.RemoveAll(f.config.CacheDir))
	ok(t, f.Prune(ctx))
	f.ran("backup prune unlock prune")
}

func TestFailingTargets(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		protocol, requests string
		status             int
		want               string
	}{
		"hung":         {"restic", ".", hang, "no progress for 4s: check that"},
		"hung on S3":   {"s3", "PUT .*/data/", hang, "no progress"},
		"full":         {"restic", "POST .*/data/", http.StatusInsufficientStorage, "free some space"},
		"full on S3":   {"s3", "PUT .*/data/", http.StatusInsufficientStorage, "free some space"},
		"broken":       {"restic", "POST .*/data/", http.StatusInternalServerError, "no progress for 4s (Save("},
		"unauthorized": {"restic", ".", http.StatusUnauthorized, "credentials"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			s := f.serve(c.protocol)
			s.answer(c.requests, c.status)
			f.config.Timeout = shortTimeout
			fails(t, f.putNew(t.Context()), c.want)
			s.heal()
			f.config.Timeout = defaultTimeout
			ok(t, f.putNew(t.Context()))
			equal(t, len(f.files("snapshots/*")), 1)
			equal(t, f.files("locks/*"), nil)
		})
	}
}

func TestAbsentServer(t *testing.T) {
	f := newFixture(t)
	// A bound socket refuses connections, and keeps the servers of other tests off its port.
	socket := must(syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0))
	defer syscall.Close(socket)
	ok(t, syscall.Bind(socket, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	port := must(syscall.Getsockname(socket)).(*syscall.SockaddrInet4).Port
	f.config.Timeout = shortTimeout
	for password, want := range map[string]string{"url-secret": "connection refused", "url-secret%zz": "address", "url-secret/x": "address"} {
		f.config.Repository = fmt.Sprintf("rest:http://user:%s@127.0.0.1:%d", password, port)
		err := errOf(f.Check(t.Context(), ""))
		fails(t, err, want)
		equal(t, strings.Contains(err.Error(), "url-secret"), false)
	}
}

func TestLimitedUploadIsProgress(t *testing.T) {
	f, start := newFixture(t), time.Now()
	f.serve("restic")
	f.config.Timeout, f.config.BytesPerSecond = shortTimeout, 128<<10
	f.put(random(11 * 128 << 10))
	if took := time.Since(start); took < 2*shortTimeout {
		t.Fatalf("the upload took only %v", took)
	}
}

func TestRefusedReadsAreNotDamage(t *testing.T) {
	f, ctx := newFixture(t), t.Context()
	f.put(random(1000))
	s := f.serve("restic")
	for _, requests := range []string{"GET .*/data/.", "GET .*/data/$", "GET .*/index/.", "GET .*/snapshots/."} {
		s.answer(requests, http.StatusForbidden)
		fails(t, errOf(f.Check(ctx, "")), "403")
	}
	ok(t, os.RemoveAll(f.config.CacheDir))
	for _, requests := range []string{"GET .*/snapshots/.", "GET .*/snapshots/$"} {
		s.answer(requests, http.StatusForbidden)
		fails(t, errOf(f.Snapshots(ctx, "")), "403")
	}
	s.answer("GET .*/data/.", http.StatusForbidden)
	fails(t, errOf(f.Repair(ctx, Damage{})), "403")
}

func TestFullFilesystems(t *testing.T) {
	f, ctx, source := newFixture(t), t.Context(), t.TempDir()
	tiny := func(dir string) error { return syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=64k") }
	ok(t, os.WriteFile(source+"/a", random(1<<20), 0o600))
	for _, full := range []string{f.dir + "/data", f.scratchRoot() + "/*"} {
		fails(t, errOf(f.SaveFiles(ctx, func(dir string) error {
			if err := tiny(must(filepath.Glob(full))[0]); err != nil {
				return err
			}
			return bind(source)(dir)
		}, Parent{}, nil, nil)), "free some space")
	}
	fails(t, f.RestoreFiles(ctx, must(f.SaveFiles(ctx, bind(source), Parent{}, nil, nil)).ID, tiny, nil), " /a: no space left on device): free some space")
}
