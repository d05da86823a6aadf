package main

import (
	"context"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/cli/ui/tunnel"
	"github.com/tarn-csi/tarn/test/poll"
)

func TestUIShowsTheStatusPageWithHTTPOff(t *testing.T) {
	p, c := start(t), uiCommand()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	local, pod := net.Pipe()
	c.SetArgs(append(p.cmd.Args[2:], "--endpoint=unix://"+p.socket))
	c.SetIn(pod)
	c.SetOut(escapingWriter{pod})
	ended := make(chan error, 1)
	go func() { ended <- c.ExecuteContext(ctx) }()
	pages, _ := tunnel.Open(ctx, local)
	poll.Until(t, "the status page", func() bool {
		page, err := pages.Get(ctx, "/")
		if err != nil {
			t.Fatal(err)
		}
		return page.Status == http.StatusOK && strings.Contains(string(page.Body), "node worker-1")
	})
	local.Close()
	if err := <-ended; err != nil || ctx.Err() != nil {
		t.Errorf("the command has not ended with its input: %v, %v", err, ctx.Err())
	}
}
