//go:build guest

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/cli/dispatch/overview"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/poll"
)

// startWatchful replaces the shared daemon, for one test, with a daemon that looks for problems each second. Its pool can move.
func startWatchful(t *testing.T, parent, hosts string, args ...string) {
	t.Helper()
	d := &realdaemon.Daemon{Dir: must[string](t, "create a folder")(os.MkdirTemp("", "watchful-")), Pool: "p=" + parent,
		Args: append(args, "--instance", "watchful", "--reconcile-interval", "1s")}
	shared := host.Daemon
	host.Daemon = d
	t.Cleanup(func() {
		host.Daemon = shared
		d.Kill()
		if t.Failed() {
			t.Log(d.Log())
		} else if err := realdaemon.RemoveDir(d.Dir); err != nil {
			t.Error(err)
		}
	})
	if err := errors.Join(d.Configure(hosts), d.Start(t.Context())); err != nil {
		t.Fatal(err)
	}
}

// messagesOf returns the messages of the problems with a reason in `tarn status`.
func messagesOf(t *testing.T, reason string) string {
	t.Helper()
	out, err := host.Daemon.Command(deadline(t), "status", "-o", "json")
	var o overview.Overview
	if unread := json.Unmarshal([]byte(out), &o); unread != nil { // the command prints the problems even if a pool cannot be read
		t.Fatal(unread, err)
	}
	var messages []string
	for _, p := range o.Problems {
		if p.Reason == reason {
			messages = append(messages, p.Message)
		}
	}
	return strings.Join(messages, "\n")
}

// awaitProblem waits until the problems with a reason have all the words. Without words, it waits for the end of those problems.
func awaitProblem(t *testing.T, reason string, words ...string) (messages string) {
	t.Helper()
	poll.Retry(t, fmt.Sprintf("%s has the words %q", reason, words), func() error {
		messages = messagesOf(t, reason)
		if len(words) == 0 && messages != "" || slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(messages, w) }) {
			return fmt.Errorf("got %q", messages)
		}
		return nil
	})
	t.Logf("%s: %s", reason, messages)
	return messages
}
