// Package bubble runs tests that use bufconn under a simulated clock.
package bubble

import (
	"runtime"
	"testing"
	"testing/synctest"
)

// Test is synctest.Test on one thread. All timers of a bubble share one context of the race detector, which can crash
// if two threads run them (go.dev/issue/78156). bufconn causes that when both ends close a TLS connection.
func Test(t *testing.T, test func(*testing.T)) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, test)
}
