package join

import (
	"bytes"
	"context"
	"encoding/json"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/test/fake/fakekube"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, dir, name string) string {
	t.Helper()
	raw, err := os.ReadFile(filepath.Join(dir, name))
	must(t, err)
	return string(raw)
}

func TestStoreIsRepeatableAndKeepsWorkingCredentials(t *testing.T) {
	account, host, port := fakekube.Serve(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	dir, valid := t.TempDir(), read(t, account, "token")
	must(t, os.WriteFile(filepath.Join(dir, "tarn.env"), []byte("TARN_ARGS=--events"), 0o600))
	want := "TARN_ARGS=--events\nTARN_KUBECONFIG=" + dir + "/kubeconfig\nTARN_KEY_SERVICE_PORT=19806\n" +
		"TARN_KEY_SERVICE_CONFIG_MAP=tarn-key-service-b\nTARN_KEY_SERVICE_NODE_ACCOUNT=tarn-node-b\n"
	for _, token := range []string{valid, valid, "revoked"} {
		secret, err := json.Marshal(map[string]any{
			"metadata": map[string]string{"name": "tarn-controller-token-b", "namespace": "tarn"},
			"data":     map[string][]byte{"token": []byte(token), "ca.crt": []byte(read(t, account, "ca.crt"))},
		})
		must(t, err)
		c, err := Read(net.JoinHostPort(host, port), bytes.NewReader(secret))
		must(t, err)
		if err := c.Store(t.Context(), dir, 19806); (err == nil) != (token == valid) {
			t.Errorf("token %s: %v", token, err)
		}
		files, err := os.ReadDir(dir)
		if got := read(t, dir, "tarn.env"); got != want || read(t, dir, "cluster-token") != valid || err != nil || len(files) != 4 {
			t.Errorf("token %s: the directory has %v, %v, with\n%s", token, files, err, got)
		}
	}
}

func TestReadRefusesOtherInput(t *testing.T) {
	for _, input := range []string{"", "sentinel", "metadata: {name: tarn-controller-token}"} {
		if _, err := Read("127.0.0.1", strings.NewReader(input)); err == nil || strings.Contains(err.Error(), "sentinel") {
			t.Errorf("%q: %v", input, err)
		}
	}
	if _, err := Read("http://127.0.0.1", strings.NewReader("")); err == nil || !strings.Contains(err.Error(), "https://HOST:PORT") {
		t.Errorf("a server without TLS: %v", err)
	}
}

// host records the verb of each command.
type host struct{ verbs string }

func (h *host) Run(_ context.Context, c run.Cmd) ([]byte, error) {
	h.verbs += c.Args[0] + " "
	if c.Args[0] == "cp" {
		return nil, os.WriteFile(c.Args[2], []byte(c.Args[1]), 0o700)
	}
	return []byte("id\n"), nil
}

func TestStartExtractsOnlyMissingSidecars(t *testing.T) {
	dir := t.TempDir()
	for _, missing := range []int{len(images), 0} {
		var h host
		must(t, Start(t.Context(), &h, dir))
		if h.verbs != strings.Repeat("create cp rm ", missing)+"enable restart " || read(t, dir, "csi-resizer") != "id:/csi-resizer" {
			t.Errorf("%d are missing, and the commands are %s", missing, h.verbs)
		}
	}
}
