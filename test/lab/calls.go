//go:build vm

package lab

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/poll"
)

// Call makes a CSI call in the guest that must succeed, and returns the answer as
// JSON.
func (g *Guest) Call(method, request string) string {
	g.T.Helper()
	return g.CallAt("", method, request)
}

// CallAt is like Call, with an explicit endpoint.
func (g *Guest) CallAt(endpoint, method, request string) string {
	g.T.Helper()
	answer, err := g.TryCall(endpoint, CallTimeout, method, request)
	if err != nil {
		g.T.Fatalf("%s: %s %s: %v", g.Name, method, request, err)
	}
	return answer
}

// TryCall makes a CSI call with a deadline.
func (g *Guest) TryCall(endpoint string, timeout time.Duration, method, request string) (string, error) {
	if g.Router != nil && strings.Contains(method, ".Controller/") {
		// Retry as a sidecar does. The router learns of a move a moment after the host.
		var answer string
		err := poll.Within(timeout).Wait(context.Background(), "the router", func() (err error) {
			answer, err = g.Router.TryCall(routerEndpoint, timeout, method, request)
			if err != nil && strings.Contains(err.Error(), "Unavailable") {
				return err
			}
			return poll.Stop(err)
		})
		return answer, err
	}
	flags := "--timeout " + timeout.String()
	if endpoint != "" {
		flags += " --endpoint " + endpoint
	}
	return g.Try(fmt.Sprintf("bin/csi-call %s %s %s", flags, method, Quote(request)))
}

// Field returns a value in a JSON answer: a string without its quotes, and anything else as JSON.
func Field(t *testing.T, answer string, path ...string) string {
	t.Helper()
	var v any
	if err := json.Unmarshal([]byte(answer), &v); err != nil {
		t.Fatalf("%s: %v", answer, err)
	}
	for _, p := range path {
		m, ok := v.(map[string]any)
		if !ok {
			t.Fatalf("%s has no %v", answer, path)
		}
		v = m[p]
	}
	if s, ok := v.(string); ok {
		return s
	}
	b, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
