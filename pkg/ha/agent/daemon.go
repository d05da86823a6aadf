package agent

import (
	"context"
	"time"

	"github.com/tarn-csi/tarn/pkg/ha/ocf"
)

const daemonUnit = "tarn.service"

func (a Agent) checkDaemon(ctx context.Context) error {
	_, err := a.Daemon.Service(ctx, a.Pool)
	return err
}

// revive restarts a daemon that is stopped or hangs, and waits for its answer. The exports live in the
// kernel, so no I/O is interrupted.
func (a Agent) revive(ctx context.Context, limit time.Duration) error {
	a.Log("restarting " + daemonUnit + ", which does not answer")
	a.warn(a.do(ctx, "systemctl", "kill", "--signal=KILL", daemonUnit))
	a.warn(a.do(ctx, "systemctl", "start", "--no-block", daemonUnit))
	return ocf.Await(ctx, limit, a.checkDaemon)
}

// substitute runs a daemon outside its broken unit, until end is called.
func (a Agent) substitute(ctx context.Context) (end func()) {
	a.Log("running a temporary daemon, because " + daemonUnit + " does not start")
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := a.Daemon.Serve(ctx); ctx.Err() == nil {
			a.warn(err)
		}
	}()
	return func() {
		cancel()
		<-done
	}
}
