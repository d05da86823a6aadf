//go:build vm

// Package machines contains tests that need two machines or a reboot. The storage host and
// the node are virtual machines on a private network. The tests control them from the host.
package machines

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/harness"
	"github.com/tarn-csi/tarn/test/poll"
	"github.com/tarn-csi/tarn/test/vm"
)

const (
	bootTimeout    = 5 * time.Minute
	commandTimeout = 10 * time.Minute // a single step of `tarn ha setup` may take five
	callTimeout    = 2 * time.Minute
)

// lifetime returns the time limit for a guest and its commands. In the long tests, a node
// must outlive fifty boots of its storage host.
func lifetime() time.Duration {
	if testing.Short() {
		return 40 * time.Minute
	}
	return 6 * time.Hour
}

// guest binds a virtual machine to a test.
type guest struct {
	t     *testing.T // the test that uses it now
	owner *testing.T // the test whose cleanup stops the guest
	root  string
	name  string
	flags []string
	// router, if set, is the machine whose router gets the controller calls for this host.
	router *guest
	// background are commands that run until the guest ends.
	background []*exec.Cmd
}

func newGuest(t *testing.T, name string, flags ...string) *guest {
	t.Helper()
	root, err := harness.Root()
	if err != nil {
		t.Fatal(err)
	}
	g := &guest{t: t, owner: t, root: root, name: fmt.Sprintf("%s-%d", name, nameSuffix()), flags: flags}
	t.Cleanup(func() { g.kill() })
	return g
}

func (g *guest) machine() vm.Guest { return vm.Guest{Tree: g.root, Name: g.name, Lifetime: lifetime()} }

func (g *guest) must(err error) {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
}

// cached returns the path that a script of hack/vm prints.
func (g *guest) cached(script string, args ...string) string {
	g.t.Helper()
	path, err := g.machine().Cached(g.t.Context(), script, args...)
	g.must(err)
	return path
}

// boot is like tryBoot but fails the test on error.
func (g *guest) boot() {
	g.t.Helper()
	g.must(g.tryBoot())
}

// tryBoot boots the guest with no service started.
func (g *guest) tryBoot() error {
	ctx, cancel := context.WithTimeout(context.Background(), bootTimeout)
	defer cancel()
	if err := g.machine().Boot(ctx, append([]string{"--cached", "--no-services"}, g.flags...)...); err != nil {
		return fmt.Errorf("cannot boot %s: %w", g.name, err)
	}
	return nil
}

// stop shuts the guest down. A shutdown that hangs fails the test.
func (g *guest) stop() {
	if err := g.end(g.machine().Stop); err != nil {
		g.t.Errorf("%s has not shut down: %v", g.name, err)
	}
}

// kill cuts the power of the guest and the others at the same moment.
func (g *guest) kill(others ...*guest) {
	var machines []vm.Guest
	for _, other := range others {
		machines = append(machines, other.machine())
	}
	err := g.end(func(ctx context.Context) error { return g.machine().Kill(ctx, machines...) })
	// The guest may be down already, or end during the request.
	if err != nil && !vm.IsGone(err) {
		g.owner.Logf("%s: %v", g.name, err)
	}
}

func (g *guest) end(request func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), bootTimeout)
	defer cancel()
	err := request(ctx)
	for _, c := range g.background {
		_ = c.Wait()
	}
	g.background = nil
	return err
}

// try runs a shell script in the guest.
func (g *guest) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	return g.machine().Output(ctx, "bash", "-euo", "pipefail", "-c", script)
}

// sh is like try but fails the test on error.
func (g *guest) sh(script string) string {
	g.t.Helper()
	out, err := g.try(script)
	if err != nil {
		g.t.Fatalf("%s: %v\nscript: %s", g.name, err, script)
	}
	return out
}

// write replaces a file in the guest, durably.
func (g *guest) write(path string, lines ...string) {
	g.t.Helper()
	g.sh("echo " + quote(strings.Join(lines, "\n")) + " >" + path + "; sync " + path)
}

// start runs a command in the guest until the guest ends; its output is shown
// when the guest's tests have failed.
func (g *guest) start(argv ...string) {
	g.t.Helper()
	log, err := os.CreateTemp(g.owner.TempDir(), g.name+"-*.log")
	if err != nil {
		g.t.Fatal(err)
	}
	c := g.machine().Command(context.Background(), argv...)
	c.Stdout, c.Stderr = log, log
	if err := c.Start(); err != nil {
		g.t.Fatal(err)
	}
	g.background = append(g.background, c)
	g.owner.Cleanup(func() {
		if g.owner.Failed() {
			b, _ := os.ReadFile(log.Name())
			g.owner.Logf("--- %s: %s\n%s", g.name, strings.Join(argv, " "), b)
		}
	})
}

// call makes a CSI call in the guest that must succeed, and returns the answer as
// JSON.
func (g *guest) call(method, request string) string {
	g.t.Helper()
	return g.callAt("", method, request)
}

// callAt is like call, with an explicit endpoint.
func (g *guest) callAt(endpoint, method, request string) string {
	g.t.Helper()
	answer, err := g.tryCall(endpoint, callTimeout, method, request)
	if err != nil {
		g.t.Fatalf("%s: %s %s: %v", g.name, method, request, err)
	}
	return answer
}

// tryCall makes a CSI call with a deadline.
func (g *guest) tryCall(endpoint string, timeout time.Duration, method, request string) (string, error) {
	if g.router != nil && strings.Contains(method, ".Controller/") {
		// Retry as a sidecar does. The router learns of a move a moment after the host.
		var answer string
		err := poll.Within(timeout).Wait(context.Background(), "the router", func() (err error) {
			answer, err = g.router.tryCall(routerEndpoint, timeout, method, request)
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
	return g.try(fmt.Sprintf("bin/csi-call %s %s %s", flags, method, quote(request)))
}

// quote quotes s as a single bash word.
func quote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
