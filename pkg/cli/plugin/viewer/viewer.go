// Package viewer shows the pages of `tarn ui` to a browser on the user's own machine. It decides who may read a page
// and what the page may do, and renders nothing itself.
package viewer

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/tarn-csi/tarn/pkg/cli/ui/tunnel"
)

const (
	// startTimeout leaves time for an interactive login of kubectl.
	startTimeout = 5 * time.Minute
	// pageTimeout exceeds the time after which `tarn ui` answers with partial data.
	pageTimeout = 5 * time.Minute
	// browserTimeout limits the reading of a request, and the writing of its page.
	browserTimeout = 30 * time.Second
	maxHeaderBytes = 64 << 10
)

// Edit returns a changed copy of a page. Serve calls it for each successful page, also concurrently. path lacks the
// token and the query.
type Edit func(ctx context.Context, path string, body []byte) []byte

// Serve listens on a port of 127.0.0.1, or on a free one if port is 0, and passes GET requests over stream to
// `tarn ui`. It calls ready once that command answers. The URL ends with a slash, and contains the secret that grants
// access. Serve returns nil when ctx ends, and an error if the stream breaks. It closes the stream.
func Serve(ctx context.Context, stream io.ReadWriteCloser, port int, ready func(url string), edits ...Edit) (err error) {
	defer func() { err = errors.Join(err, stream.Close()) }()
	listener, err := net.Listen("tcp4", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
	if err != nil {
		return fmt.Errorf("cannot listen for the browser: %w: choose another --port", err)
	}
	serving, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	pod, open := tunnel.Open(serving, stream)
	p := &proxy{pod: pod, token: rand.Text(), edits: edits}
	server := &http.Server{Handler: p, ReadTimeout: browserTimeout, WriteTimeout: pageTimeout + browserTimeout, MaxHeaderBytes: maxHeaderBytes}
	ended := make(chan struct{})
	go func() {
		stop(server.Serve(listener))
		close(ended)
	}()
	starting, cancel := context.WithTimeout(open, startTimeout)
	defer cancel()
	if err := pod.Ping(starting); err != nil {
		stop(err)
	} else {
		ready("http://" + listener.Addr().String() + "/" + p.token + "/")
	}
	<-open.Done()
	if ctx.Err() == nil {
		err = fmt.Errorf("cannot get pages from the pod: %w: repeat the command", context.Cause(open))
	}
	err = errors.Join(err, server.Close())
	<-ended
	return err
}
