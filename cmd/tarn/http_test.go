package main

import (
	"io"
	"net/http"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/tarn-csi/tarn/test/poll"
)

var pagesAt = regexp.MustCompile(`address="?(127\.0\.0\.1:[0-9]+)"? *`)

// address returns the HTTP address of the process.
func (p *process) address() string {
	p.Helper()
	var at string
	poll.Until(p, "the HTTP address", func() bool {
		m := pagesAt.FindStringSubmatch(p.log.String())
		if m != nil {
			at = m[1]
		}
		return m != nil
	})
	return at
}

func (p *process) get(path string) (int, string) {
	p.Helper()
	r, err := http.Get("http://" + p.address() + path)
	if err != nil {
		p.Fatal(err)
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		p.Fatal(err)
	}
	return r.StatusCode, string(body)
}

func TestDaemonServesMonitoringEndpoints(t *testing.T) {
	p := start(t, "--http-address=127.0.0.1:0")
	// The daemon may become ready between the two requests.
	poll.Until(p, "the same answer from Probe and /readyz", func() bool {
		probe, err := csi.NewIdentityClient(p.conn).Probe(t.Context(), &csi.ProbeRequest{})
		if err != nil {
			t.Fatal(err)
		}
		code, _ := p.get("/readyz")
		return probe.GetReady().GetValue() == (code == http.StatusOK)
	})
	if code, text := p.get("/healthz"); code != http.StatusOK {
		t.Errorf("/healthz: %d, %s", code, text)
	}
	if code, text := p.get("/"); code != http.StatusOK || !strings.Contains(text, "node worker-1") {
		t.Errorf("/: %d, %s", code, text)
	}
	code, text := p.get("/metrics")
	for _, part := range []string{`tarn_rpcs_total{code="OK",csi="v1",method="Probe"} `, `tarn_rpcs_total{code="Internal",csi="v1",method="NodeStageVolume"} 0`,
		`tarn_build_info{`, `tarn_operations_running{service="node"} 0`, "tarn_sweep_rounds_total"} {
		if code != http.StatusOK || !strings.Contains(text, part) {
			t.Errorf("/metrics has no %s (%d)", part, code)
		}
	}

	// A second process with the same address fails immediately.
	out, err := nodeDaemon(t, "--node-name=w", "--endpoint="+p.dir+"/other.sock",
		"--state-dir="+p.dir+"/other", "--run-dir="+p.dir+"/other", "--http-address="+p.address()).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "another process listens on "+p.address()) {
		t.Errorf("a second process: %v, %s", err, out)
	}

	if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := p.ended(); err != nil {
		t.Errorf("it ended with %v", err)
	}
}

func TestHTTPIsDisabledByDefault(t *testing.T) {
	p := start(t)
	if strings.Contains(p.log.String(), "status page") {
		t.Error("pages are served")
	}
}

// An unreachable collector is logged and does not block the daemon.
func TestUnreachableTraceCollector(t *testing.T) {
	p := start(t, "--otlp-endpoint=http://127.0.0.1:1")
	if _, err := csi.NewNodeClient(p.conn).NodeGetInfo(t.Context(), &csi.NodeGetInfoRequest{}); err != nil {
		t.Fatal(err)
	}
	if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := p.ended(); err != nil {
		t.Errorf("it ended with %v", err)
	}
	if !strings.Contains(p.log.String(), "cannot export traces") {
		t.Error("the log does not say that spans are lost")
	}
}
