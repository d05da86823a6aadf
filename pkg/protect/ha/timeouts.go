package ha

import "time"

// The range of Cluster.Timeout. I/O can stand still for eight times that value, and the SCSI layer
// of a node fails a command after 180 seconds (scsi_cmd_runtime_exceeded in drivers/scsi/scsi_lib.c).
const (
	minTimeout     = 2 * time.Second
	defaultTimeout = 5 * time.Second
	maxTimeout     = 15 * time.Second
)

// sbdDelay is how long SBD needs to detect a lost quorum (timeout_io and timeout_loop in sbd-inquisitor.c).
const sbdDelay = 4 * time.Second

// Timeouts holds the timeouts of all programs of a cluster. Each of the first five must be longer
// than the one before.
type Timeouts struct {
	// Silence is how long corosync, DRBD and the witness wait for an answer.
	Silence time.Duration
	// Vote is how long corosync waits for the witness after a host is lost. corosync answers no
	// request meanwhile, so SBD does not feed the watchdog (sync_timeout in corosync-qdevice(8)).
	Vote time.Duration
	// Watchdog is the time after which a host without quorum resets itself.
	Watchdog time.Duration
	// SelfFence is how long Pacemaker waits before it assumes that reset (stonith-watchdog-timeout).
	SelfFence time.Duration
	// Fence limits any fencing (stonith-timeout). Pacemaker 2.1 fails all fencing by watchdog if this
	// value is below SelfFence.
	Fence time.Duration
	// Rejoin is the time from a boot until a host joins the cluster. A host that joins while its fencing
	// is still pending is reset again.
	Rejoin time.Duration
	// Grace is how long the active host may be unhealthy before the pool moves. It outlasts a restart
	// of the daemon, a reconcile that repairs exports, and the fencing of the other host.
	Grace time.Duration
}

// Timeouts derives all timeouts from Cluster.Timeout.
func (c *Cluster) Timeouts() Timeouts {
	t := c.Timeout
	selfFence := max(6*t, 5*t+sbdDelay+time.Second) // longer than Vote, sbdDelay and Watchdog together
	return Timeouts{
		Silence: t, Vote: 2 * t, Watchdog: 3 * t, SelfFence: selfFence, Fence: max(time.Minute, 9*t),
		Rejoin: selfFence + 3*t, Grace: max(2*time.Minute, 12*t),
	}
}
