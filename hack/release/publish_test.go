package main

import (
	"bufio"
	"context"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"go.yaml.in/yaml/v3"
)

func mustWrite(t *testing.T, path string, content []byte) {
	t.Helper()
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
}

// startRegistry runs the reference registry behind TLS and a password, and returns its address.
func startRegistry(t *testing.T) string {
	dir := t.TempDir()
	mustWrite(t, dir+"/config.yaml", fmt.Appendf(nil,
		"version: 0.1\nstorage: {filesystem: {rootdirectory: %[1]s/data}}\nhttp: {net: unix, addr: %[1]s/socket, relativeurls: true}\n", dir))
	cmd := exec.CommandContext(t.Context(), "docker-registry", "serve", dir+"/config.yaml")
	cmd.Env = []string{} // variables that start with REGISTRY_ override the file
	log, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatalf("%v: run make test-publish", err)
	}
	t.Cleanup(func() { cmd.Wait() })
	listening := make(chan struct{})
	go func() {
		for lines := bufio.NewScanner(log); lines.Scan(); {
			if strings.Contains(lines.Text(), "listening on") {
				close(listening)
			}
		}
	}()
	select {
	case <-listening:
	case <-time.After(time.Minute):
		t.Fatal("the registry does not listen")
	}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "localhost"})
	proxy.Transport = &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", dir+"/socket") }}
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != testSecret {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// pull returns the manifest of an image or a chart, and a directory with the files of its first layer.
func pull(t *testing.T, reference string) (manifest oci.Manifest, dir string) {
	t.Helper()
	dir = t.TempDir()
	mustRun(t, "skopeo", "--override-arch", "amd64", "copy", "-q", "--src-creds", "user:"+testSecret, "docker://"+reference, "dir:"+dir)
	if err := json.Unmarshal([]byte(mustRead(t, dir+"/manifest.json")), &manifest); err != nil {
		t.Fatal(err)
	}
	mustRun(t, "tar", "-xf", dir+"/"+manifest.Layers[0].Digest.Encoded(), "-C", dir)
	return manifest, dir
}

func TestPublish(t *testing.T) {
	enterCopy(t)
	api, host, ca := startGitHub(t), startRegistry(t), t.TempDir()+"/ca.pem"
	mustWrite(t, ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: api.Certificate().Raw}))
	for name, value := range map[string]string{
		"REGISTRY": host + "/Owner", "REGISTRY_USER": "user", "REGISTRY_PASSWORD": testSecret,
		"RELEASE_API": api.URL + "/repos/Owner/fork", "RELEASE_TOKEN": testSecret,
		"RELEASE_FLAGS": "-arch amd64 -only " + defaultParts, "SSL_CERT_FILE": ca, "VERSION": "", "MAKEFLAGS": "",
	} {
		t.Setenv(name, value)
	}
	refuses := func(want string, variables ...string) {
		t.Helper()
		out, err := exec.Command("make", append([]string{"--old-file", "bin/release", "publish"}, variables...)...).CombinedOutput()
		if err == nil || !strings.Contains(string(out), want) || strings.Contains(string(out), testSecret) {
			t.Fatalf("with %q, want the error %q and no secret, got %v:\n%s", variables, want, err, out)
		}
	}

	mustRun(t, "make", "set-version", "VERSION=9.2.0-dev")
	refuses("REGISTRY is not set", "REGISTRY=")
	refuses("RELEASE_API is not set", "RELEASE_API=")
	refuses("RELEASE_TOKEN is not set", "RELEASE_TOKEN=")
	refuses("https://HOST", "RELEASE_API=http://"+host)
	refuses("both or neither", "REGISTRY_USER=")
	refuses("lacks the image", "RELEASE_FLAGS=-only deb")
	refuses("development version")
	mustRun(t, "make", "set-version", "VERSION=9.2.0")
	refuses("uncommitted")
	commit(t)
	refuses("lacks the tag v9.2.0")
	mustRun(t, "git", "tag", "v9.2.0")
	refuses("instead of 9.3.0", "VERSION=v9.3.0")
	api.inspect(func() {
		if api.requests > 0 {
			t.Errorf("the refused runs sent %d requests", api.requests)
		}
	})

	refuses("Bad credentials", "RELEASE_TOKEN=not-"+testSecret)
	refuses("cannot log in", "REGISTRY_PASSWORD=not-"+testSecret, "RELEASE_FLAGS=-arch amd64 -only image,chart")
	api.inspect(func() {
		if api.release["draft"] != true {
			t.Errorf("the failed run left %v, want a draft", api.release)
		}
	})

	mustRun(t, "make", "publish", "VERSION=v9.2.0")
	refuses("already published")
	downloads := t.TempDir()
	api.inspect(func() {
		want := []string{"SHA256SUMS", "tarn-9.2.0-linux-amd64", "tarn-9.2.0-notices.txt", "tarn-9.2.0.cdx.json", "tarn-9.2.0.oci.tar",
			"tarn-9.2.0.tgz", "tarn-9.2.0.x86_64.rpm", "tarn_9.2.0_amd64.deb"}
		if !slices.Equal(api.assets.names(), want) || api.release["draft"] != false || api.release["prerelease"] != false {
			t.Errorf("the release is %v with %q", api.release, api.assets.names())
		}
		for name, content := range api.assets {
			mustWrite(t, downloads+"/"+name, content)
		}
	})
	mustRun(t, "env", "--chdir", downloads, "sha256sum", "--check", "SHA256SUMS")
	checkChartAndImage(t, host+"/owner", downloads)
}

// checkChartAndImage follows the published chart to its image, and runs the program in that image.
func checkChartAndImage(t *testing.T, prefix, downloads string) {
	manifest, dir := pull(t, prefix+"/charts/tarn:9.2.0")
	if manifest.Config.MediaType != "application/vnd.cncf.helm.config.v1+json" ||
		mustRead(t, dir+"/"+manifest.Layers[0].Digest.Encoded()) != mustRead(t, downloads+"/tarn-9.2.0.tgz") {
		t.Errorf("the registry has another chart than the release: %+v", manifest)
	}
	var chart struct {
		AppVersion string `yaml:"appVersion"`
		Image      struct {
			Repository, Tag string
			PullPolicy      string `yaml:"pullPolicy"`
		}
	}
	for _, name := range []string{"Chart.yaml", "values.yaml"} {
		if err := yaml.Unmarshal([]byte(mustRead(t, dir+"/tarn/"+name)), &chart); err != nil {
			t.Fatal(err)
		}
	}
	if chart.Image.Repository != prefix+"/tarn" || chart.Image.Tag != "" || chart.Image.PullPolicy != "IfNotPresent" {
		t.Fatalf("the chart names the image %+v", chart.Image)
	}
	_, dir = pull(t, chart.Image.Repository+":"+chart.AppVersion)
	if got := mustRun(t, dir+"/tarn", "version"); !strings.HasPrefix(got, "tarn v9.2.0 ") {
		t.Errorf("the image has %s", got)
	}
}

func TestRegistryNeedsAHost(t *testing.T) {
	for prefix, want := range map[string]bool{
		"registry.example.com/owner": true, "localhost:5000": true, "owner": false, "owner/team": false, "https://registry.example.com": false,
	} {
		if registryPrefix.MatchString(prefix) != want {
			t.Errorf("%q: want valid = %t", prefix, want)
		}
	}
}
