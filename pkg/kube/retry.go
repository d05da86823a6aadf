package kube

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/retry"
)

const (
	maxRetries   = 10
	defaultPause = time.Second
	// maxPause is the longest Retry-After that a request waits for. The API server sends at most 32 seconds.
	maxPause = time.Minute
)

// do is like send, but repeats the request by the rules of client-go (rest/with_retry.go).
func (c *Client) do(ctx context.Context, method, path, contentType string, body, into any) error {
	for retries := 0; ; retries++ {
		err := c.send(ctx, method, path, contentType, body, into)
		pause, canRetry := pauseAfter(method, err)
		longest := maxPause
		if deadline, ok := ctx.Deadline(); ok {
			longest = min(longest, time.Until(deadline))
		}
		if !canRetry || retries == maxRetries || pause > longest || !retry.Sleep(ctx, pause) {
			return err
		}
	}
}

// pauseAfter returns the time until a request may be repeated, or false.
func pauseAfter(method string, err error) (time.Duration, bool) {
	var e *Error
	if !errors.As(err, &e) {
		// A write may have taken effect.
		return defaultPause, err != nil && method == http.MethodGet && isConnectionLost(err)
	}
	isThrottled := e.Code == http.StatusTooManyRequests
	if seconds, err := strconv.ParseUint(e.retryAfter, 10, 32); err == nil {
		return time.Duration(seconds) * time.Second, isThrottled || e.Code >= http.StatusInternalServerError
	}
	return defaultPause, isThrottled
}

func isConnectionLost(err error) bool {
	// net/http does not export its HTTP/2 errors.
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) ||
		strings.Contains(err.Error(), "http2: client connection lost") || strings.Contains(err.Error(), "http2: server sent GOAWAY")
}
