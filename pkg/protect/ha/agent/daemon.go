package agent

import (
	"context"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/ha/ocf"
)

const daemonUnit, spareUnit = "tarn.service", "tarn-spare.service"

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
	if ocf.Await(ctx, limit/2, a.checkDaemon) == nil {
		return nil
	}
	// The unit or its environment file is broken, so run a spare daemon in a transient unit. The two units conflict,
	// so systemd stops the spare daemon when the regular unit starts again.
	a.Log("starting " + spareUnit + ", because " + daemonUnit + " does not start")
	command, err := a.Daemon.Command()
	if err != nil {
		return err
	}
	// systemd-run uses the job mode "fail", so it would refuse while a restart of the broken unit is queued.
	a.warn(a.do(ctx, "systemctl", "stop", "--no-block", daemonUnit))
	a.warn(a.do(ctx, "systemd-run", append([]string{
		"--unit=" + spareUnit, "--collect", "--no-block", "--property=Conflicts=" + daemonUnit, "--property=KillMode=mixed",
		"--property=After=network-online.target " + daemonUnit, "--property=Before=pacemaker.service", "--property=LimitCORE=0",
	}, command...)...))
	return ocf.Await(ctx, limit/2, a.checkDaemon)
}
