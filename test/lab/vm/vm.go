// Package vm controls guests from the host, through the scripts in hack/vm.
package vm

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// statusGone is the scripts' exit status for a guest that does not run.
const statusGone = 125

// Guest is a named virtual machine with one CPU. It can be booted again after it has stopped.
type Guest struct {
	// Tree is the absolute path of the checkout, or empty for the current directory. Commands start there.
	Tree string
	Name string
	// Image overrides TARN_IMAGE.
	Image string
	// Lifetime limits each boot and each command.
	Lifetime time.Duration
}

// Boot starts the guest with further options of hack/vm/run, and waits until it is up. The guest outlives ctx.
func (g Guest) Boot(ctx context.Context, options ...string) error {
	_, err := output(g.Runner(ctx, append([]string{"--daemon"}, options...)...))
	return err
}

// Runner returns the process of hack/vm/run with further arguments, and does not start it.
func (g Guest) Runner(ctx context.Context, args ...string) *exec.Cmd {
	return g.script(ctx, "run", slices.Concat([]string{"--name", g.Name, "--cpus", "1"}, g.timeout(), args)...)
}

// Command returns a process that runs argv in the guest, and does not start it.
func (g Guest) Command(ctx context.Context, argv ...string) *exec.Cmd {
	return g.script(ctx, "exec", slices.Concat(g.timeout(), []string{g.Name, "--"}, argv)...)
}

// Output runs argv in the guest, and returns its trimmed output even if it fails.
// An error includes stderr but not argv, so a test can search it for a message.
func (g Guest) Output(ctx context.Context, argv ...string) (string, error) {
	return output(g.Command(ctx, argv...))
}

// Cached runs a script of hack/vm that builds a file for the guest's image, such as systemd-root. It returns the file's path.
func (g Guest) Cached(ctx context.Context, script string, args ...string) (string, error) {
	return output(g.script(ctx, script, args...))
}

// Stop shuts the guest down.
func (g Guest) Stop(ctx context.Context) error { return g.control(ctx, "stop") }

// Kill cuts the power of the guest and the others at the same moment.
func (g Guest) Kill(ctx context.Context, others ...Guest) error {
	args := []string{"--kill"}
	for _, other := range others {
		args = append(args, other.Name)
	}
	return g.control(ctx, "stop", args...)
}

// Pause stops the guest's processor.
func (g Guest) Pause(ctx context.Context) error { return g.control(ctx, "pause") }

// Resume undoes Pause.
func (g Guest) Resume(ctx context.Context) error { return g.control(ctx, "resume") }

// PauseDisks makes I/O to the persistent data disks hang.
func (g Guest) PauseDisks(ctx context.Context) error { return g.control(ctx, "pause", "--disks") }

// ResumeDisks undoes PauseDisks.
func (g Guest) ResumeDisks(ctx context.Context) error { return g.control(ctx, "resume", "--disks") }

// IsGone reports whether err means that the guest has ended or has not booted.
func IsGone(err error) bool {
	var exit *exec.ExitError
	return errors.As(err, &exit) && exit.ExitCode() == statusGone
}

func (g Guest) control(ctx context.Context, script string, args ...string) error {
	_, err := output(g.script(ctx, script, append(args, g.Name)...))
	return err
}

func (g Guest) timeout() []string {
	return []string{"--timeout", fmt.Sprint(int(g.Lifetime.Seconds()))}
}

func (g Guest) script(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, filepath.Join(g.Tree, "hack", "vm", name), args...)
	cmd.Dir = g.Tree
	if g.Image != "" {
		cmd.Env = append(cmd.Environ(), "TARN_IMAGE="+g.Image)
	}
	return cmd
}

func output(cmd *exec.Cmd) (string, error) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%w: %s", err, strings.TrimSpace(stderr.String()))
	}
	return strings.TrimSpace(string(out)), err
}
