package demo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"google.golang.org/grpc"

	"github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/datapath/attach/nfs"
)

// daemon is the demo's `tarn serve` process.
type daemon struct {
	host *host
	conn *grpc.ClientConn
	log  bytes.Buffer // read it only while the process is stopped

	process *os.Process
	exited  chan error
}

func (d *daemon) start(ctx context.Context) (string, error) {
	// This path also works after a container has entered the host's root directory.
	cmd := exec.Command("/proc/self/exe", "serve", "--config", d.host.configFile()) //nolint:forbidigo // pkg/base/run waits for its child, and this child keeps running
	cmd.Args[0] = "tarn"
	// Pass only PATH. Variables such as TARN_ENDPOINT are meant for the host's real daemon.
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	cmd.Stdout, cmd.Stderr = &d.log, &d.log
	// Ctrl-C must not reach the daemon, because the cleanup needs the daemon.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	started := make(chan struct{})
	d.exited = make(chan error, 1)
	go func() {
		// The host may mount real volumes from itself, at another address. The demo therefore needs
		// its own NFS client. The thread also waits, because its exit would trigger Pdeathsig.
		d.exited <- nfs.WithOwnClient(d.host.name, func() error {
			if err := cmd.Start(); err != nil {
				return err
			}
			d.process = cmd.Process
			started <- struct{}{}
			return cmd.Wait()
		})
		cancel()
	}()
	select {
	case <-started:
	case err := <-d.exited:
		return "", err
	}
	conn, err := client.ConnectWhenReady(ctx, d.host.cfg)
	if err != nil {
		return "", err
	}
	d.conn = conn
	return d.host.cfg.Endpoint, nil
}

func (d *daemon) stop(ctx context.Context) (string, error) {
	process := d.process
	if process == nil {
		return "", nil
	}
	d.process = nil
	var err error
	if d.conn != nil {
		err = d.conn.Close()
	}
	err = errors.Join(err, process.Signal(syscall.SIGTERM))
	select {
	case result := <-d.exited:
		return "", errors.Join(err, result)
	case <-ctx.Done():
		return "", errors.Join(err, fmt.Errorf("process %d did not exit in time", process.Pid), process.Kill())
	}
}

func (d *daemon) restart(ctx context.Context) (string, error) {
	if _, err := d.stop(ctx); err != nil {
		return "", err
	}
	_, err := d.start(ctx)
	return "the volume stays mounted", err
}
