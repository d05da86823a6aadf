// Package agent implements the OCF resource agent ocf:tarn:pool. It imports and exports the pool
// when Pacemaker orders it, and waits for the daemon, which restores the exports by itself.
//
// The agent stores no state: the resource runs on the host that has imported the pool. The agent
// never decides where the pool belongs, and makes no call to Kubernetes.
package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/lock"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/controller/move"
	"github.com/tarn-csi/tarn/pkg/ha"
)

// ErrNotRunning is the result of Monitor on a host without the pool.
var ErrNotRunning = errors.New("the pool is not imported")

var backoff = retry.Backoff{First: 100 * time.Millisecond, Max: time.Second}

// Daemon calls the controller of this host.
type Daemon interface {
	Service(ctx context.Context, zpool string) (move.Service, error)
	Drain(ctx context.Context, r move.DrainRequest) error
}

// Agent runs the actions of one resource.
type Agent struct {
	Params
	Daemon  Daemon
	Execute func(context.Context, run.Cmd) ([]byte, error)
	// Root is the host's root directory.
	Root fs.FS
	// ArrivalLock is ha.ArrivalLock, except in tests.
	ArrivalLock string
	// Log records a step of an action.
	Log func(event string)
}

func (a Agent) do(ctx context.Context, tool string, args ...string) error {
	_, err := a.Execute(ctx, run.Cmd{Tool: tool, Args: args})
	return err
}

func (a Agent) isImported() bool { return ha.HasPool(a.Root, a.Pool) }

// await repeats an attempt until it succeeds. After the limit, it returns the last error that the
// limit did not cause.
func await(ctx context.Context, limit time.Duration, attempt func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var last error
	for range backoff.Attempts(ctx) {
		err := attempt(ctx)
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
	}
	return last
}

// checkServed returns nil if the daemon serves at least one protocol.
func (a Agent) checkServed(ctx context.Context) error {
	s, err := a.Daemon.Service(ctx, a.Pool)
	if err == nil && s.Problem != "" {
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
	// Without a daemon, the pool could not be drained again, and Pacemaker would have to fence this host.
	if err := await(ctx, a.Grace, func(ctx context.Context) error {
		_, err := a.Daemon.Service(ctx, a.Pool)
		return err
	}); err != nil {
		return err
	}
	if err := lock.Hold(ctx, a.ArrivalLock, a.arrive); err != nil {
		return err
	}
	if err := await(ctx, a.Limit, a.checkServed); err != nil {
		return err
	}
	// One protocol can wait for a KMS. A failure would also stop the volumes of the other protocol.
	if err := await(ctx, a.Grace, a.checkAnnounced); err != nil {
		a.Log("the pool is only partly served: " + err.Error())
	} else {
		a.Log("the pool is announced")
	}
	return nil
}

func (a Agent) arrive(ctx context.Context) error {
	if err := a.importPool(ctx); err != nil {
		return err
	}
	return a.startNFS(ctx)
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
	if err != nil { // a filesystem that cannot be mounted must not stop all volumes
		a.Log("warning: " + err.Error())
	}
	a.Log("imported the pool")
	return nil
}

// Monitor fails if the pool has not been served for the whole grace period.
func (a Agent) Monitor(ctx context.Context) error {
	if !a.isImported() {
		return ErrNotRunning
	}
	return await(ctx, a.Grace, a.checkServed)
}

// Stop drains and exports the pool. If it fails, Pacemaker fences this host.
func (a Agent) Stop(ctx context.Context) error {
	if err := a.stopNFS(ctx); err != nil || !a.isImported() {
		return err
	}
	a.Log("draining the pool")
	if err := await(ctx, a.Grace, a.drain); err != nil {
		return fmt.Errorf("cannot drain pool %s: %w", a.Pool, err)
	}
	// A process that is still reading the pool, such as `zfs list`, makes the export fail.
	if err := await(ctx, a.Grace, a.exportPool); err != nil {
		return err
	}
	a.Log("exported the pool")
	return nil
}

// drain also succeeds if the host has no exports. The daemon cannot drain a pool that it has never
// opened, and fencing would not cure that.
func (a Agent) drain(ctx context.Context) error {
	err := a.Daemon.Drain(ctx, move.DrainRequest{Pool: a.Pool, Timeout: a.Grace / 4, Force: true})
	if err == nil {
		return nil
	}
	if s, serviceErr := a.Daemon.Service(ctx, a.Pool); serviceErr != nil || s.HasExports {
		return err
	}
	a.Log("warning: the drain failed, but nothing is exported: " + err.Error())
	return nil
}

func (a Agent) exportPool(ctx context.Context) error {
	if !a.isImported() {
		return nil
	}
	return a.do(ctx, "zpool", "export", "-f", a.Pool)
}
