package verify

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/ha/drbd"
)

var (
	connectStart = wait{"DRBD to connect", 5 * time.Second, 2 * time.Minute}
	resyncEnd    = wait{"DRBD to copy the differing blocks", 500 * time.Millisecond, time.Hour}
)

// repairEarlierMarks repairs the blocks that an aborted run has left marked.
func (v Verifier) repairEarlierMarks(ctx context.Context, devices []device, r *Record) error {
	state, err := v.redundant()
	if err != nil {
		return err
	}
	r.UnknownBytes += state.OutOfSyncBytes()
	for _, d := range devices {
		if err := v.repair(ctx, d); err != nil {
			return err
		}
	}
	return nil
}

// repair stops a comparison, and copies the marked blocks to the standby. If ctx has ended, it only starts the copy.
func (v Verifier) repair(ctx context.Context, d device) error {
	state, err := v.redundant()
	if err != nil || state[d.minor].OutOfSyncBytes == 0 && state[d.minor].Connection != verifying {
		return err
	}
	if err := v.reconnect(context.WithoutCancel(ctx), d); err != nil {
		return err
	}
	v.logf("Copying %d KiB to %s.", state[d.minor].OutOfSyncBytes>>10, v.Peer)
	return resyncEnd.until(ctx, func() (bool, error) {
		state, err := v.active()
		if err != nil {
			return false, err
		}
		if state.IsStandAlone() {
			return false, fmt.Errorf("DRBD refused the connection: see `dmesg`, and run `drbdadm connect %s` on both hosts", d.resource)
		}
		return state.IsRedundant() && state[d.minor].Connection == connected && state[d.minor].OutOfSyncBytes == 0, nil
	})
}

// reconnect starts a resynchronization from this host. An orderly disconnect makes the standby's
// disk Outdated, so that it cannot take over (conn_try_disconnect in drbd_nl.c). It also gives this
// host a newer data generation without any write, which sets the direction.
func (v Verifier) reconnect(ctx context.Context, d device) error {
	// A move that has begun would fail on the outdated disk.
	if err := v.do(ctx, "crm_resource", "--wait", "--timeout=120s"); err != nil {
		v.logf("Cannot wait until Pacemaker is idle: %v", err)
	}
	if err := v.checkConfiguration(ctx, d); err != nil {
		return err
	}
	if _, err := v.redundant(); err != nil {
		return err
	}
	// A command that fails may still have disconnected.
	return errors.Join(v.do(ctx, "drbdadm", "disconnect", d.resource), v.connect(ctx, d))
}

func (v Verifier) connect(ctx context.Context, d device) error {
	var last error
	err := connectStart.until(ctx, func() (bool, error) {
		if last = v.do(ctx, "drbdadm", "connect", d.resource); last == nil {
			return true, nil
		}
		state, err := drbd.Read(v.Root, v.Volumes)
		return err == nil && state[d.minor].Connection != standAlone && state[d.minor].Connection != disconnecting, err
	})
	if err != nil {
		return fmt.Errorf("DRBD is disconnected: run `drbdadm connect %s`: %w", d.resource, errors.Join(last, err))
	}
	return nil
}
