// Package diskagent implements the OCF resource agent ocf:tarn:disks. Each disk of a pool is its own DRBD
// resource, and this agent presents them to Pacemaker as one. DRBD's own agent handles a single resource,
// so Pacemaker could promote some disks on a host whose other disks are stale.
//
// The agent decides nothing. It gives Pacemaker a score for this host's copy. Only a start needs a
// configuration file, so a typo cannot fail a stop and reset the host.
package diskagent

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/protect/ha/drbd"
	"github.com/tarn-csi/tarn/pkg/protect/ha/ocf"
)

//go:embed metadata.xml
var metadata string

// connectTime is how long a start waits for the other host. A later monitor corrects the score.
const connectTime = 5 * time.Second

// Agent runs the actions of the resource.
type Agent struct {
	Execute func(context.Context, run.Cmd) ([]byte, error)
	// Root is the host's root directory, and Remove removes a file there.
	Root   fs.FS
	Remove func(path string) error
	// Log records a step of an action.
	Log func(event string)

	layout drbd.Layout
	limit  time.Duration
}

// Run runs an action and returns its exit status.
func (a Agent) Run(ctx context.Context, call ocf.Call) int {
	if call.Action == "meta-data" {
		return call.Describe(metadata)
	}
	disks, err := strconv.ParseUint(call.Param("disks"), 10, 8)
	if err != nil || disks == 0 || call.Param("pool") == "" {
		return call.Exit(ocf.NotConfigured, errors.New("the parameter pool or disks is invalid: run `tarn ha setup` again"))
	}
	a.layout, a.limit = drbd.Layout{Pool: call.Param("pool"), Volumes: int(disks)}, call.Limit()
	ctx, cancel := context.WithTimeout(ctx, a.limit)
	defer cancel()
	r, err := a.read()
	if err != nil {
		if call.Action == "stop" { // another version of DRBD has none of these disks
			return ocf.Success
		}
		return call.Exit(ocf.NotInstalled, err)
	}
	switch call.Action {
	case "start":
		err = a.start(ctx, r)
	case "stop":
		err = a.stop(ctx)
	case "promote":
		err = a.promote(ctx)
	case "demote":
		err = a.demote(ctx)
	case "monitor":
		return a.monitor(ctx, r)
	case "validate-all":
	default:
		return call.Unknown("start, stop, promote, demote, monitor")
	}
	return call.Exit(ocf.Failed, err)
}

func (a Agent) read() (drbd.Resource, error) { return drbd.Read(a.Root, a.layout.Volumes) }

func (a Agent) do(ctx context.Context, tool string, args ...string) error {
	_, err := a.Execute(ctx, run.Cmd{Tool: tool, Args: args})
	return err
}

func (a Agent) drbdadm(ctx context.Context, args ...string) error {
	return a.do(ctx, "drbdadm", a.layout.Args(args...)...)
}

// warn logs an error that must not fail the action.
func (a Agent) warn(err error) {
	if err != nil {
		a.Log("warning: " + err.Error())
	}
}

func (a Agent) start(ctx context.Context, r drbd.Resource) error {
	a.publish(ctx, score(r))
	_, err := fs.Stat(a.Root, drbd.SplitFile[1:])
	if err != nil {
		return fmt.Errorf("%w: run `tarn ha setup --split-disks` on this host", err)
	}
	if err := a.do(ctx, "modprobe", "drbd"); err != nil {
		return err
	}
	if err := a.checkLabels(ctx, r); err != nil {
		return err
	}
	// A monitor repeats a connection that fails here.
	upErr := a.drbdadm(ctx, "adjust", "all")
	if r, err = a.read(); err != nil || slices.ContainsFunc(r, func(v drbd.Volume) bool { return v.Disk == drbd.Down || v.Disk == drbd.Diskless }) {
		return errors.Join(errors.New("cannot attach all disks"), upErr, err)
	}
	a.warn(upErr)
	a.warn(ocf.Await(ctx, connectTime, func(context.Context) error {
		now, err := a.read()
		if err != nil {
			return err
		}
		if r = now; !r.IsConnected() {
			return errors.New("DRBD has not reached the other host yet")
		}
		return nil
	}))
	a.publish(ctx, score(r))
	return nil
}

// promote retries, because DRBD can detect the loss of the other host later than Pacemaker.
func (a Agent) promote(ctx context.Context) error {
	var refusal error
	err := ocf.Await(ctx, a.limit, func(ctx context.Context) error {
		r, err := a.read()
		if err == nil && !r.IsPromoted() && score(r) == unusable {
			refusal = fmt.Errorf("a disk of this host is %s, so the other host may have newer data", r.Disk())
			return nil
		}
		for minor, v := range r {
			if err == nil && !v.IsPrimary() {
				err = a.do(ctx, "drbdsetup", "primary", strconv.Itoa(minor))
			}
		}
		return err
	})
	return errors.Join(refusal, err)
}

// demote retries, because udev reads a device after ZFS has closed it.
func (a Agent) demote(ctx context.Context) error {
	return ocf.Await(ctx, a.limit, func(ctx context.Context) error {
		r, err := a.read()
		for minor, v := range r {
			if v.IsPrimary() {
				err = errors.Join(err, a.do(ctx, "drbdsetup", "secondary", strconv.Itoa(minor)))
			}
		}
		return err
	})
}

func (a Agent) stop(ctx context.Context) error {
	a.publish(ctx, unusable)
	return ocf.Await(ctx, a.limit, func(ctx context.Context) error {
		r, err := a.read()
		for minor, v := range r {
			if v.Disk != drbd.Down {
				err = errors.Join(err, a.do(ctx, "drbdsetup", "down", a.layout.Resource(minor)))
			}
		}
		return err
	})
}
