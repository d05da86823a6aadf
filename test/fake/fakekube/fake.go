// Package fakekube provides a fake API server for the clients in pkg/kube. It serves real
// HTTPS and creates the service account files that a pod would have.
package fakekube

import (
	"encoding/pem"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
)

// token is the service account's bearer token.
const token = "secret"

// Serve serves h until the test ends, to callers with the account's token. It returns
// the arguments for kube.OpenAccount. The account's namespace is tarn.
func Serve(t testing.TB, h http.Handler) (dir, host, port string) {
	t.Helper()
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer "+token {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		h.ServeHTTP(w, r)
	}))
	s.EnableHTTP2 = true
	s.StartTLS()
	t.Cleanup(s.Close)
	t.Cleanup(s.CloseClientConnections) // Close would wait for a watch
	dir = t.TempDir()
	for name, text := range map[string]string{
		"token": token, "namespace": "tarn",
		"ca.crt": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	host, port, err := net.SplitHostPort(s.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	return dir, host, port
}
