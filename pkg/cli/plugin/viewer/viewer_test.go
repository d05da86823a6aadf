package viewer

import (
	"context"
	"io"
	"net"
	"net/http"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/cli/ui/tunnel"
)

func receive[T any](t *testing.T, from <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-from:
	case <-time.After(time.Minute):
		t.Fatal("timeout")
	}
	return value
}

// session has a pod that answers with the target of each request. The target /hang sends its context to hung.
type session struct {
	url             string
	pod             net.Conn
	ended, podEnded chan error
	hung            chan context.Context
}

func start(ctx context.Context, t *testing.T) *session {
	local, pod := net.Pipe()
	s, urls := &session{pod: pod, ended: make(chan error, 1), podEnded: make(chan error, 1), hung: make(chan context.Context, 1)}, make(chan string, 1)
	go func() { s.ended <- Serve(ctx, local, 0, func(url string) { urls <- url }) }()
	go func() { s.podEnded <- tunnel.Serve(t.Context(), pod, pod, s.page) }()
	s.url = receive(t, urls)
	return s
}

func (s *session) page(ctx context.Context, target string) tunnel.Page {
	switch target {
	case "/hang":
		s.hung <- ctx
		<-ctx.Done()
	case "/invalid":
		return tunnel.Page{Status: 7}
	}
	return tunnel.Page{Status: http.StatusOK, Body: []byte("pod " + target)}
}

// fetch returns the status, the policy, the type and the body, or else the error.
func fetch(ctx context.Context, method, url, host string) string {
	r, err := http.NewRequestWithContext(ctx, method, url, nil)
	if err != nil {
		return err.Error()
	}
	r.Host = host
	response, err := (&http.Client{Timeout: time.Minute}).Do(r)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err.Error()
	}
	return strings.Join([]string{response.Status, response.Header.Get("Content-Security-Policy"), response.Header.Get("Content-Type"), string(body)}, " ")
}

func TestOnlyThePrintedURLGrantsAccess(t *testing.T) {
	url := start(t.Context(), t).url
	server, _ := path.Split(strings.TrimSuffix(url, "/"))
	for _, c := range []struct{ name, method, url, host, want string }{
		{"page", "GET", url + "volume?id=a%2Fb", "", "text/html; charset=utf-8 pod /volume?id=a%2Fb"},
		{"style", "GET", url + "page.css", "", "text/css"},
		{"forwarded port", "GET", url, "localhost:1", "200 OK"},
		{"no slash", "GET", strings.TrimSuffix(url, "/"), "", "200 OK"},
		{"no token", "GET", server + "volumes", "", "403 Forbidden"},
		{"empty token", "GET", server, "", "403 Forbidden"},
		{"token of another run", "GET", server + path.Base(start(t.Context(), t).url) + "/", "", "403 Forbidden"},
		{"foreign host", "GET", url, "localhost.example", "403 Forbidden"},
		{"write", "POST", url, "", "405 Method"},
		{"invalid answer", "GET", url + "invalid", "", "502 Bad"},
	} {
		if got := fetch(t.Context(), c.method, c.url, c.host); !strings.Contains(got, c.want) || !strings.Contains(got, "default-src 'none'") {
			t.Errorf("%s: got %q, want %q and the policy", c.name, got, c.want)
		}
	}
}

func TestASlowPageBlocksNoOtherAndEndsWithItsRequest(t *testing.T) {
	s := start(t.Context(), t)
	ctx, leave := context.WithCancel(t.Context())
	go fetch(ctx, http.MethodGet, s.url+"hang", "")
	inPod := receive(t, s.hung)
	if got := fetch(t.Context(), http.MethodGet, s.url, ""); !strings.HasSuffix(got, "pod /") {
		t.Error(got)
	}
	leave()
	receive(t, inPod.Done())
}

func TestBothEndsStopWithTheContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	s := start(ctx, t)
	cancel()
	if local, pod := receive(t, s.ended), receive(t, s.podEnded); local != nil || pod != nil {
		t.Errorf("viewer: %v, pod: %v", local, pod)
	}
}

func TestABrokenStreamIsAnError(t *testing.T) {
	closed, garbled := start(t.Context(), t), start(t.Context(), t)
	closed.pod.Close()
	io.WriteString(garbled.pod, "Welcome\n")
	if a, b := receive(t, closed.ended), receive(t, garbled.ended); a == nil || b == nil {
		t.Errorf("closed: %v, garbled: %v", a, b)
	}
}

func TestAFailedStartPrintsNoURL(t *testing.T) {
	taken, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for port, want := range map[int]string{0: "from the pod", taken.Addr().(*net.TCPAddr).Port: "another --port"} {
		local, pod := net.Pipe()
		pod.Close()
		if err := Serve(t.Context(), local, port, func(url string) { t.Error(url) }); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
