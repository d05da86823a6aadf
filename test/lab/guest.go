//go:build vm

package lab

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/vm"
)

// These limit a boot, a script and a CSI call.
const (
	bootTimeout    = 5 * time.Minute
	CommandTimeout = 10 * time.Minute // a single step of `tarn ha setup` may take five
	CallTimeout    = 2 * time.Minute
)

// lifetime returns the time limit for a guest and its commands. In the long tests, a node
// must outlive fifty boots of its storage host.
func lifetime() time.Duration {
	if testing.Short() {
		return 40 * time.Minute
	}
	return 6 * time.Hour
}

// Guest binds a virtual machine to a test.
type Guest struct {
	T     *testing.T // the test that uses it now
	owner *testing.T // the test whose cleanup stops the guest
	Tree  string
	Name  string
	Flags []string
	// Router, if set, is the machine whose router gets the controller calls for this host.
	Router *Guest
	// background are commands that run until the guest ends.
	background []*exec.Cmd
}

// NewGuest returns a stopped guest. flags are options of hack/vm/run. The end of the test cuts its power.
func NewGuest(t *testing.T, name string, flags ...string) *Guest {
	t.Helper()
	root, err := realdaemon.Root()
	if err != nil {
		t.Fatal(err)
	}
	g := &Guest{T: t, owner: t, Tree: root, Name: fmt.Sprintf("%s-%d", name, nameSuffix()), Flags: flags}
	t.Cleanup(func() { g.Kill() })
	return g
}

// Machine returns the virtual machine, whose methods return errors instead of failing the test.
func (g *Guest) Machine() vm.Guest { return vm.Guest{Tree: g.Tree, Name: g.Name, Lifetime: lifetime()} }

// Must fails the test on error.
func (g *Guest) Must(err error) {
	g.T.Helper()
	if err != nil {
		g.T.Fatal(err)
	}
}

// Cached returns the path that a script of hack/vm prints.
func (g *Guest) Cached(script string, args ...string) string {
	g.T.Helper()
	path, err := g.Machine().Cached(g.T.Context(), script, args...)
	g.Must(err)
	return path
}

// ShareBackupTools gives the guest restic and rclone in /mnt/restic-*, from its next boot.
func (g *Guest) ShareBackupTools() {
	g.Flags = append(g.Flags, "--share", strings.TrimSpace(Output(g.T, "", filepath.Join(g.Tree, "hack/backup-tools"))))
}

// Boot is like TryBoot but fails the test on error.
func (g *Guest) Boot() {
	g.T.Helper()
	g.Must(g.TryBoot())
}

// TryBoot boots the guest with no service started.
func (g *Guest) TryBoot() error {
	ctx, cancel := context.WithTimeout(context.Background(), bootTimeout)
	defer cancel()
	if err := g.Machine().Boot(ctx, append([]string{"--cached", "--no-services"}, g.Flags...)...); err != nil {
		return fmt.Errorf("cannot boot %s: %w", g.Name, err)
	}
	return nil
}

// Stop shuts the guest down. A shutdown that hangs fails the test.
func (g *Guest) Stop() {
	if err := g.end(g.Machine().Stop); err != nil {
		g.T.Errorf("%s has not shut down: %v", g.Name, err)
	}
}

// Kill cuts the power of the guest and the others at the same moment.
func (g *Guest) Kill(others ...*Guest) {
	var machines []vm.Guest
	for _, other := range others {
		machines = append(machines, other.Machine())
	}
	err := g.end(func(ctx context.Context) error { return g.Machine().Kill(ctx, machines...) })
	// The guest may be down already, or end during the request.
	if err != nil && !vm.IsGone(err) {
		g.owner.Logf("%s: %v", g.Name, err)
	}
}

func (g *Guest) end(request func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), bootTimeout)
	defer cancel()
	err := request(ctx)
	for _, c := range g.background {
		_ = c.Wait()
	}
	g.background = nil
	return err
}

// Try runs a shell script in the guest.
func (g *Guest) Try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), CommandTimeout)
	defer cancel()
	return g.Machine().Output(ctx, "bash", "-euo", "pipefail", "-c", script)
}

// Sh is like Try but fails the test on error.
func (g *Guest) Sh(script string) string {
	g.T.Helper()
	out, err := g.Try(script)
	if err != nil {
		g.T.Fatalf("%s: %v\nscript: %s", g.Name, err, script)
	}
	return out
}

// Write replaces a file in the guest, durably.
func (g *Guest) Write(path string, lines ...string) {
	g.T.Helper()
	g.Sh("echo " + Quote(strings.Join(lines, "\n")) + " >" + path + "; sync " + path)
}

// Start runs a command in the guest until the guest ends; its output is shown
// when the guest's tests have failed.
func (g *Guest) Start(argv ...string) {
	g.T.Helper()
	log, err := os.CreateTemp(g.owner.TempDir(), g.Name+"-*.log")
	if err != nil {
		g.T.Fatal(err)
	}
	c := g.Machine().Command(context.Background(), argv...)
	c.Stdout, c.Stderr = log, log
	if err := c.Start(); err != nil {
		g.T.Fatal(err)
	}
	g.background = append(g.background, c)
	g.owner.Cleanup(func() {
		if g.owner.Failed() {
			b, _ := os.ReadFile(log.Name())
			g.owner.Logf("--- %s: %s\n%s", g.Name, strings.Join(argv, " "), b)
		}
	})
}

// Quote quotes s as a single bash word.
func Quote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }

// Output runs a program on this machine.
func Output(t *testing.T, stdin, program string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	c := exec.Command(program, args...)
	c.Stdin, c.Stderr = strings.NewReader(stdin), &stderr
	out, err := c.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", c, err, &stderr)
	}
	return strings.TrimSpace(string(out))
}
