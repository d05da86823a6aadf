package daemon

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/test/fake/fakekube"
	"github.com/tarn-csi/tarn/test/poll"
)

// The first token of the sidecars outlasts any test in a cluster.
func TestTheDaemonRenewsTheTokenOfItsSidecars(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("SIDECAR_ACCOUNT", "tarn-sidecars") // as the chart does
	t.Setenv("SIDECAR_TOKEN_DIR", dir)
	account, err := kube.OpenAccount(fakekube.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.URL.Path, "/serviceaccounts/tarn-sidecars/token") {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		fmt.Fprint(w, `{"status": {"token": "renewed"}}`)
	})))
	if err != nil {
		t.Fatal(err)
	}
	c, log := config.Default(), quiet.Logger()
	d := &daemon{cfg: c, log: log, cluster: newCluster(account, c, log)}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	opened, err := openSidecarTokenDir()
	if err != nil {
		t.Fatal(err)
	}
	// The path ends, as it does when a controller enters the host's root.
	dir = filepath.Join(t.TempDir(), "moved")
	if err := os.Rename(opened.Name(), dir); err != nil {
		t.Fatal(err)
	}
	d.renewSidecarToken(ctx, opened)
	poll.Until(t, "the token is renewed", func() bool {
		token, err := os.ReadFile(filepath.Join(dir, "token"))
		return err == nil && string(token) == "renewed"
	})
	stop()
	if err := d.work.Wait(); err != nil {
		t.Error(err)
	}
}
