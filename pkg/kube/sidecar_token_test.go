package kube_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/test/fake/fakekube"
	"github.com/tarn-csi/tarn/test/poll"
)

func TestSidecarsGetOnlyTheTokenOfTheirAccount(t *testing.T) {
	var issued atomic.Int32
	own, host, port := fakekube.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var request struct {
			Kind string
			Spec struct{ ExpirationSeconds int }
		}
		isValid := json.NewDecoder(r.Body).Decode(&request) == nil && request.Kind == "TokenRequest" && request.Spec.ExpirationSeconds == 3600
		if !isValid || r.Method+" "+r.URL.Path != "POST /api/v1/namespaces/tarn/serviceaccounts/tarn-sidecars/token" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		w.WriteHeader(http.StatusCreated)
		fmt.Fprintf(w, `{"status": {"token": "sidecars-%d"}}`, issued.Add(1))
	}))
	account, err := kube.OpenAccount(own, host, port)
	if err != nil {
		t.Fatal(err)
	}
	token := kube.SidecarToken{API: account, Account: "tarn-sidecars", Dir: t.TempDir()}
	read := func(dir, name string) string {
		text, _ := os.ReadFile(filepath.Join(dir, name))
		return string(text)
	}
	if err := token.Write(t.Context()); err != nil {
		t.Fatal(err)
	}
	if read(token.Dir, "token") != "sidecars-1" || read(token.Dir, "namespace") != "tarn" || read(token.Dir, "ca.crt") != read(own, "ca.crt") {
		t.Errorf("the sidecars have the token %q in the namespace %q, or another CA", read(token.Dir, "token"), read(token.Dir, "namespace"))
	}

	refused := token
	refused.Account = "another"
	if err := refused.Write(t.Context()); err == nil || !strings.Contains(err.Error(), "another") || read(token.Dir, "token") != "sidecars-1" {
		t.Errorf("a refused request returns %v, and leaves the token %q", err, read(token.Dir, "token"))
	}

	ctx, cancel := context.WithCancel(t.Context())
	var daemon sync.WaitGroup
	defer daemon.Wait()
	defer cancel()
	daemon.Go(func() { token.Run(ctx, quiet.Logger()) })
	poll.Until(t, "the token is renewed", func() bool { return read(token.Dir, "token") == "sidecars-2" })
}
