// Package realhost helps tests on a real kernel to run tools, create pools and wait for
// asynchronous changes. The tests run as root in a virtual machine. A missing prerequisite
// fails a test instead of skipping it.
package realhost

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/poll"
)

// timeout limits a command or a wait. It allows for an emulated processor.
const timeout = 90 * time.Second

// Output runs a tool and returns its output. An error includes stderr.
func Output(tool string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, tool, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", tool, strings.Join(args, " "), err, strings.TrimSpace(stderr.String()))
	}
	return string(out), nil
}

// Run runs a tool.
func Run(tool string, args ...string) error {
	_, err := Output(tool, args...)
	return err
}

// Sh runs a tool that must succeed and returns its output.
func Sh(t testing.TB, tool string, args ...string) string {
	t.Helper()
	out, err := Output(tool, args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// await polls until ok returns true, and fails the test on timeout.
func await(t testing.TB, what string, ok func() bool) {
	t.Helper()
	poll.Within(timeout).Every(50*time.Millisecond).Until(t, what, ok)
}

// Silence simulates a dead server by dropping NFS and iSCSI packets to a local address. It
// lasts until the returned function is called or the test ends.
func Silence(t testing.TB, address string) (speak func()) {
	t.Helper()
	family := "ip"
	if strings.Contains(address, ":") {
		family = "ip6"
	}
	for _, c := range []string{
		"add table inet tarnsilence",
		"add chain inet tarnsilence in { type filter hook input priority 0 ; }",
		"add rule inet tarnsilence in " + family + " daddr " + address + " tcp dport { 2049, 3260 } drop",
	} {
		Sh(t, "nft", c)
	}
	silent := true
	speak = func() {
		if silent {
			silent = false
			Sh(t, "nft", "delete table inet tarnsilence")
		}
	}
	t.Cleanup(speak)
	return speak
}
