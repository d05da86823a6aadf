// Package agent implements the OCF resource agent ocf:tarn:pool. It imports and exports the pool
// when Pacemaker orders it, and waits for the daemon, which restores the exports by itself.
//
// The resource runs on the host that has imported the pool. The agent only reports a fault, and
// Pacemaker then moves the pool. The agent makes no call to Kubernetes.
package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/lock"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/controller/move"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
	"github.com/tarn-csi/tarn/pkg/protect/ha/blockers"
	"github.com/tarn-csi/tarn/pkg/protect/ha/drbd"
	"github.com/tarn-csi/tarn/pkg/protect/ha/ocf"
)

// ErrNotRunning is the result of Monitor on a host without the pool.
var ErrNotRunning = errors.New("the pool is not imported")

// Daemon calls the controller of this host.
type Daemon interface {
	Service(ctx context.Context, zpool string) (move.Service, error)
	Drain(ctx context.Context, r move.DrainRequest) error
	// ConfigError returns the reason why the daemon's configuration cannot be read, or nil.
	ConfigError() error
	// Command returns the command line of a daemon with the last working configuration.
	Command() ([]string, error)
}

// Successor is implemented by handover.Judge.
type Successor interface {
	// Claim returns nil if the pool should move because of a fault, and otherwise the reason why it stays.
	Claim(ctx context.Context, fault string) error
}

// Agent runs the actions of one resource.
type Agent struct {
	Params
	Daemon    Daemon
	Successor Successor
	// Release is blockers.Release, except in tests.
	Release func(pool string) ([]blockers.Blocker, error)
	Execute func(context.Context, run.Cmd) ([]byte, error)
	// Root is the host's root directory.
	Root fs.FS
	// ArrivalLock is ha.ArrivalLock, except in tests.
	ArrivalLock string
	// HungFile exists while the last monitor has found the pool hung.
	HungFile string
	// Log records a step of an action.
	Log func(event string)
}

func (a Agent) do(ctx context.Context, tool string, args ...string) error {
	_, err := a.Execute(ctx, run.Cmd{Tool: tool, Args: args})
	return err
}

// warn logs an error that must not fail the action.
func (a Agent) warn(err error) {
	if err != nil {
		a.Log("warning: " + err.Error())
	}
}

// isImported ignores an import from the disks below DRBD. Pacemaker would take it for a second active
// host, and stop both.
func (a Agent) isImported() bool {
	return ha.HasPool(a.Root, a.Pool) && !errors.Is(ha.CheckImport(a.Root, a.Pool, a.volumes()), ha.ErrBypassed)
}

func (a Agent) checkRestored(ctx context.Context) error {
	s, err := a.Daemon.Service(ctx, a.Pool)
	if err == nil && s.IsRestoring {
		return errors.New(s.Problem)
	}
	return err
}

func (a Agent) checkAnnounced(ctx context.Context) error {
	s, err := a.Daemon.Service(ctx, a.Pool)
	if err == nil && len(s.Pending) > 0 {
		return fmt.Errorf("not announced yet: %s", strings.Join(s.Pending, ", "))
	}
	return err
}

// Start imports the pool, and waits until the directory announces it.
func (a Agent) Start(ctx context.Context) error {
	if err := a.checkDevices(); err != nil {
		return err
	}
	// Without a daemon, the pool could not be drained again, and Pacemaker would have to fence this host.
	if err := ocf.Await(ctx, a.Grace/4, a.checkDaemon); err != nil {
		if err := a.revive(ctx, a.Grace*3/4); err != nil {
			return err
		}
	}
	if err := lock.Hold(ctx, a.ArrivalLock, a.arrive); err != nil {
		return err
	}
	if err := ocf.Await(ctx, a.Limit, a.checkRestored); err != nil {
		return err
	}
	// A failure would stop the volumes of all protocols. Monitor decides whether the other host should try.
	if err := ocf.Await(ctx, a.Grace, a.checkAnnounced); err != nil {
		a.Log("the pool is only partly served: " + err.Error())
	} else {
		a.Log("the pool is announced")
	}
	return nil
}

// checkDevices refuses an import from some of the DRBD devices, which would split the mirrors.
func (a Agent) checkDevices() error {
	if a.volumes() == 0 {
		return nil
	}
	if err := ha.CheckImport(a.Root, a.Pool, a.volumes()); errors.Is(err, ha.ErrBypassed) {
		return err
	}
	// A cluster that the user manages can have a version of DRBD that package drbd cannot read.
	if r, err := drbd.Read(a.Root, a.volumes()); err == nil && !r.IsPromoted() {
		return errors.New("DRBD is not primary for all disks of this host")
	}
	return nil
}

func (a Agent) arrive(ctx context.Context) error {
	if err := a.importPool(ctx); err != nil {
		return err
	}
	a.warn(a.startNFS(ctx))
	return nil
}

func (a Agent) importPool(ctx context.Context) error {
	if a.isImported() {
		return nil
	}
	a.Log("importing the pool")
	// The last host may have died with the pool, so the import is forced. Pacemaker has fenced that host.
	// A pool in the cache file would be imported by the next boot.
	args := []string{"import", "-f", "-o", "cachefile=none"}
	for _, device := range a.Devices {
		args = append(args, "-d", device)
	}
	err := a.do(ctx, "zpool", append(args, a.Pool)...)
	if err != nil && !a.isImported() {
		return err
	}
	a.warn(err) // a filesystem that cannot be mounted must not stop all volumes
	a.Log("imported the pool")
	return nil
}
