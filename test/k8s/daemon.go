package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// daemon is a long-running child process.
type daemon struct {
	name string
	cmd  *exec.Cmd
	gone chan struct{}
	// stopping is set once the process is expected to exit.
	stopping *atomic.Bool
}

// daemon starts a program that logs to logs/NAME.log. The run fails if the program exits
// early.
func (c *cluster) daemon(name, program string, args ...string) error {
	return c.supervise(name, exec.Command(program, args...))
}

// supervise is like daemon for a prepared process.
func (c *cluster) supervise(name string, cmd *exec.Cmd) error {
	log, err := os.OpenFile(filepath.Join(c.logs(), name+".log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer log.Close() //nolint:errcheck // only the child writes
	d := daemon{name, cmd, make(chan struct{}), new(atomic.Bool)}
	d.cmd.Env, d.cmd.Stdout, d.cmd.Stderr = c.environment(), log, log
	d.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // keep Ctrl-C from reaching the child
	if err := d.cmd.Start(); err != nil {
		return err
	}
	c.daemons = append(c.daemons, d)
	go func() {
		err := d.cmd.Wait()
		if err == nil {
			err = errors.New("it ended by itself")
		}
		if !d.stopping.Load() {
			c.failed(fmt.Errorf("%s: %w", name, err))
		}
		close(d.gone)
	}()
	return nil
}

// stop stops the daemons in reverse order. Any that do not exit in time die with the PID
// namespace.
func (c *cluster) stop() {
	for _, d := range slices.Backward(c.daemons) {
		d.stop()
	}
	c.daemons = nil
}

// end stops the named daemons and waits for their exit, so that they can start again.
func (c *cluster) end(ctx context.Context, names ...string) error {
	for i, d := range slices.Backward(c.daemons) {
		if !slices.Contains(names, d.name) {
			continue
		}
		d.stop()
		if err := syscall.Kill(-d.cmd.Process.Pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
			return fmt.Errorf("cannot kill %s: %w", d.name, err)
		}
		select {
		case <-d.gone:
			c.daemons = slices.Delete(c.daemons, i, i+1)
		case <-ctx.Done():
			return fmt.Errorf("cannot stop %s: %w", d.name, ctx.Err())
		}
	}
	return nil
}

func (d daemon) stop() {
	d.stopping.Store(true)
	if d.cmd.Process.Signal(syscall.SIGTERM) != nil {
		return // it has ended
	}
	select {
	case <-d.gone:
	case <-time.After(10 * time.Second):
	}
}

// environment returns the environment for child processes. It omits the caller's cluster
// settings, because KUBECONFIG overrides the flags of some programs.
func (c *cluster) environment() []string {
	without := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "KUBECONFIG=") })
	return append(without, "KUBECACHEDIR="+c.path("cache"))
}

// output runs a program and returns its standard output.
func (c *cluster) output(ctx context.Context, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = c.environment()
	return printed(cmd)
}
