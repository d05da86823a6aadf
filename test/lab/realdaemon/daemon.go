// Package realdaemon runs the real daemon on a real pool for tests.
// It needs root, and a host with ZFS and the servers.
package realdaemon

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	csiv0 "github.com/tarn-csi/tarn/proto/csi/v0"
	"github.com/tarn-csi/tarn/test/poll"
)

// Address is the IP address of both the storage host and the node.
const Address = "127.0.0.1"

// readyTimeout bounds the start of a daemon, also on an emulated processor.
const readyTimeout = 2 * time.Minute

// Daemon is a `tarn serve` process.
type Daemon struct {
	// Dir holds the socket and state, and survives a restart.
	Dir string
	// Pool is the value of --pool: NAME=PARENT. It is empty for a router.
	Pool string
	// Args are further flags.
	Args []string
	// Binary is the program to run. The default is the repository's bin/tarn.
	Binary string
	// CommandBinary is the program that Command runs, with the same default.
	CommandBinary string
	// ReadyTimeout limits how long Start waits. Zero means readyTimeout.
	ReadyTimeout time.Duration
	// HasTrash keeps the default of the trash. Most tests check what a deletion destroys, and so turn it off.
	HasTrash bool
	// Env holds additional environment variables.
	Env []string

	// isFirstHost is true if Configure has added a list of hosts.
	isFirstHost bool

	cmd  *exec.Cmd
	end  chan error
	log  syncBuffer
	conn *grpc.ClientConn
}

// Endpoint returns the daemon's socket address.
func (d *Daemon) Endpoint() string { return "unix://" + filepath.Join(d.Dir, "csi.sock") }

// Conn returns the connection to the daemon.
func (d *Daemon) Conn() *grpc.ClientConn { return d.conn }

// PID returns the daemon's process ID.
func (d *Daemon) PID() int { return d.cmd.Process.Pid }

// Log returns the daemon's log since its first start.
func (d *Daemon) Log() string { return d.log.String() }

// Start starts the daemon and waits until it is ready.
func (d *Daemon) Start(ctx context.Context) error {
	root, err := Root()
	if err != nil {
		return err
	}
	binary := d.Binary
	if binary == "" {
		binary = filepath.Join(root, "bin", "tarn")
	}
	d.cmd = exec.Command(binary, append([]string{"serve", "--log-level", "debug"}, d.flags()...)...)
	d.cmd.Env = append(d.environment(), d.Env...)
	logged := len(d.Log())
	d.cmd.Stdout, d.cmd.Stderr = &d.log, &d.log
	if err := d.cmd.Start(); err != nil {
		return fmt.Errorf("start the daemon (build it with `make build`): %w", err)
	}
	d.end = make(chan error, 1)
	go func(c *exec.Cmd, end chan<- error) { end <- c.Wait() }(d.cmd, d.end)
	if d.conn, err = grpc.NewClient(d.Endpoint(), grpc.WithTransportCredentials(insecure.NewCredentials())); err != nil {
		return err
	}
	return d.waitReady(ctx, logged)
}

// environment uses a variable instead of a flag, because version 0.6.0 ignores it.
func (d *Daemon) environment() []string {
	if d.HasTrash {
		return os.Environ()
	}
	return append(os.Environ(), "TARN_DEFAULT_KEEP_DELETED=0")
}

// flags returns the flags shared by the daemon and the other tarn commands.
func (d *Daemon) flags() []string {
	flags := []string{"--endpoint", d.Endpoint(), "--state-dir", filepath.Join(d.Dir, "state"), "--run-dir", filepath.Join(d.Dir, "run")}
	if d.Pool != "" {
		flags = append(flags, "--pool", d.Pool, "--address", Address, "--node-name", "node-1", "--node-address", Address)
	}
	return append(flags, d.Args...)
}

// Command runs a tarn command with the daemon's configuration and returns its output. An
// error includes stderr.
func (d *Daemon) Command(ctx context.Context, args ...string) (string, error) {
	root, err := Root()
	if err != nil {
		return "", err
	}
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, cmp.Or(d.CommandBinary, filepath.Join(root, "bin", "tarn")), append(args, d.flags()...)...)
	cmd.Env, cmd.Stderr = d.environment(), &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("tarn %s: %w: %s", args[0], err, bytes.TrimSpace(stderr.Bytes()))
	}
	return string(out), err
}

// waitReady waits until the daemon is ready or exits. Its log starts at the offset logged.
func (d *Daemon) waitReady(ctx context.Context, logged int) error {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(d.ReadyTimeout, readyTimeout))
	defer cancel()
	ready := make(chan error, 1)
	go func() { ready <- waitReady(ctx, d.conn, func() string { return d.Log()[logged:] }) }()
	select {
	case err := <-ready:
		if err == nil && d.isFirstHost {
			return d.awaitCertificate(ctx)
		}
		return err
	case end := <-d.end:
		d.cmd = nil
		return fmt.Errorf("the daemon ended: %w", end)
	}
}

// waitReady calls Probe until it succeeds. It backs off to avoid slowing down the daemon on
// an emulated processor.
//
// A controller is ready before its first reconcile has swept the pools and updated the metrics. If
// the debug log shows that reconcile, waitReady also waits for its end.
func waitReady(ctx context.Context, conn *grpc.ClientConn, log func() string) error {
	return poll.Poller{}.Between(20*time.Millisecond, time.Second).Wait(ctx, "the daemon to be ready", func() error {
		if _, err := csiv0.NewIdentityClient(conn).Probe(ctx, &csiv0.ProbeRequest{}, grpc.WaitForReady(true)); err != nil {
			return err
		}
		if text := log(); strings.Contains(text, "reconcile began") && !strings.Contains(text, "reconcile ended") {
			return errors.New("the first reconcile has not ended")
		}
		return nil
	})
}

// Stop sends SIGTERM and waits for the daemon to exit.
func (d *Daemon) Stop(ctx context.Context) error {
	err := d.conn.Close()
	if e := d.cmd.Process.Signal(syscall.SIGTERM); e != nil {
		return errors.Join(err, e)
	}
	select {
	case e := <-d.end:
		d.cmd = nil
		return errors.Join(err, e)
	case <-ctx.Done():
		return errors.Join(err, ctx.Err())
	}
}

// Kill ends the daemon with SIGKILL, if it runs, and waits for it.
func (d *Daemon) Kill() {
	if d.cmd == nil || d.cmd.Process == nil {
		return
	}
	_ = d.conn.Close()
	_ = d.cmd.Process.Kill()
	<-d.end //nolint:errcheck // it was killed
	d.cmd = nil
}

// Root finds the repository root from the working directory or the executable's path.
func Root() (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	wd, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for _, dir := range []string{wd, filepath.Dir(self)} {
		for ; ; dir = filepath.Dir(dir) {
			if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
				return dir, nil
			}
			if dir == "/" {
				break
			}
		}
	}
	return "", errors.New("the project's tree is not above the working directory")
}

// syncBuffer is written by a child and read by the test.
type syncBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *syncBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *syncBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}
