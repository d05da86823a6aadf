package kube

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"
	"k8s.io/client-go/rest"

	"github.com/tarn-csi/tarn/test/fake/fakekube"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// accountVolume writes files as the kubelet does: as symlinks through ..data, which is
// replaced atomically.
func accountVolume(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	made, err := os.MkdirTemp(dir, "..2026_")
	must(t, err)
	for name, text := range files {
		must(t, os.WriteFile(filepath.Join(made, name), []byte(text), 0o600))
		if err := os.Symlink("..data/"+name, filepath.Join(dir, name)); !errors.Is(err, os.ErrExist) {
			must(t, err)
		}
	}
	old, oldErr := os.Readlink(filepath.Join(dir, "..data"))
	must(t, os.Symlink(filepath.Base(made), filepath.Join(dir, "..data_tmp")))
	must(t, os.Rename(filepath.Join(dir, "..data_tmp"), filepath.Join(dir, "..data")))
	if oldErr == nil {
		must(t, os.RemoveAll(filepath.Join(dir, old)))
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestOutsideAClusterThereIsNoAccount(t *testing.T) {
	dir := t.TempDir()
	accountVolume(t, dir, map[string]string{"namespace": "tarn"})
	for _, c := range []struct{ dir, host, port string }{{dir, "", "443"}, {dir, "192.0.2.1", ""}, {dir + "/none", "192.0.2.1", "443"}} {
		if a, err := OpenAccount(c.dir, c.host, c.port); a != nil || err != nil {
			t.Errorf("%+v: %v, %v", c, a, err)
		}
	}
	if a, err := OpenAccount(t.TempDir(), "192.0.2.1", "443"); err == nil {
		t.Errorf("an empty account is %v", a)
	}
}

// The daemon's chroot hides the directory in the same way. The kubelet replaces its content, but not the directory.
func TestTheAccountOutlivesItsPath(t *testing.T) {
	dir, host, port := fakekube.Serve(t, &fakekube.Cluster{})
	c, err := OpenAccount(dir, host, port)
	must(t, err)
	defer func() { must(t, c.Close()) }()
	moved := t.TempDir() + "/account"
	must(t, os.Rename(dir, moved))
	must(t, c.CreateSecret(t.Context(), "a", nil))
	must(t, os.Remove(moved+"/token"))
	accountVolume(t, moved, map[string]string{"token": "rotated"})
	if token, err := os.ReadFile(c.config.BearerTokenFile); string(token) != "rotated" {
		t.Errorf("client-go would read the token %q: %v", token, err)
	}
}

func TestTheTokenGoesOnlyToTheAPIServer(t *testing.T) {
	c, err := OpenAccount(fakekube.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/elsewhere" {
			t.Error("the client has followed a redirect")
			return
		}
		http.Redirect(w, r, "/elsewhere", http.StatusFound)
	})))
	must(t, err)
	defer func() { must(t, c.Close()) }()
	if _, err := c.ReadSecret(t.Context(), "a"); StatusCode(err) != http.StatusFound {
		t.Errorf("got %v", err)
	}
	// Go never sends a request for loopback to a proxy, so a request would prove nothing.
	if c.config.Proxy == nil {
		t.Error("client-go would use HTTPS_PROXY")
	}
}

func TestAnUnusableKubeconfigIsExplained(t *testing.T) {
	const lists = "contexts: [{name: a, context: {cluster: a}}]\nclusters: [{name: a, cluster: {server: '192.0.2.1:6443'}}]"
	for text, want := range map[string]string{lists: "set current-context", "current-context: a\n" + lists: "must be https://"} {
		path := t.TempDir() + "/kubeconfig"
		must(t, os.WriteFile(path, []byte(text), 0o600))
		if _, err := Open(path); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestARequestToAHungServerEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := New(&rest.Config{Transport: hungServer{}}, "tarn")
		must(t, err)
		start := time.Now()
		if _, err := c.ReadSecret(t.Context(), "a"); err == nil || time.Since(start) != requestTimeout {
			t.Errorf("got %v after %s", err, time.Since(start))
		}
	})
}

type hungServer struct{}

func (hungServer) RoundTrip(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, r.Context().Err()
}
