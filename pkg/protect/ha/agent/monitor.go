package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/base/lock"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/protect/ha/ocf"
	"github.com/tarn-csi/tarn/pkg/protect/ha/stall"
)

// The kinds of faults. The pool moves once for each kind.
const (
	hungPool    = "pool"
	deadDaemon  = "daemon"
	lostExports = "exports"
)

// fullBytes is the free space below which the pool itself can make exports fail.
const fullBytes = 1 << 20

// serviceError is a problem that a working daemon reports.
type serviceError string

func (e serviceError) Error() string { return string(e) }

// Monitor fails if a fault has lasted for the whole grace period, and the other host can do better.
// Otherwise it restarts the failed part in place, because a failure would stop all volumes.
func (a Agent) Monitor(ctx context.Context) error {
	if !a.isImported() {
		return ErrNotRunning
	}
	// Pacemaker takes a timeout for a failure, and no signal ends a command that waits for a hung pool.
	result := make(chan error, 1)
	go func() { result <- a.examine(ctx) }()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		a.Log("warning: the monitor has reached no result in time")
		return nil
	}
}

func (a Agent) examine(ctx context.Context) error {
	served := make(chan error, 1)
	go func() { served <- ocf.Await(ctx, a.Grace, a.checkServed) }()
	pace := a.probe(ctx, a.Grace)
	fault := <-served
	if pace == stall.Hung {
		a.warn(os.WriteFile(a.HungFile, nil, 0o600))
		return a.handOver(ctx, hungPool, fmt.Errorf("pool %s has stored nothing for %s", a.Pool, a.Grace))
	}
	a.warn(os.RemoveAll(a.HungFile))
	switch {
	case pace == stall.Slow:
		a.warn(errors.Join(errors.New("the pool stays although a sync is late, because it is busy or waits for DRBD"), fault))
		return nil
	case fault == nil:
		return nil
	case !errors.As(fault, new(serviceError)):
		return a.handOver(ctx, deadDaemon, a.revive(ctx, a.Grace/2))
	case a.isFull(ctx):
		a.Log("the pool stays, because it is full: " + fault.Error())
	case a.handOver(ctx, lostExports, fault) != nil:
		return fault
	}
	a.warn(lock.Hold(ctx, a.ArrivalLock, a.startNFS))
	return nil
}

func (a Agent) checkServed(ctx context.Context) error {
	s, err := a.Daemon.Service(ctx, a.Pool)
	if err == nil && s.Problem != "" {
		return serviceError(s.Problem)
	}
	return err
}

func (a Agent) probe(ctx context.Context, limit time.Duration) stall.Result {
	result, err := stall.Probe{Pool: a.Pool, Volumes: a.volumes(), Execute: a.Execute, Root: a.Root}.Run(ctx, limit)
	a.warn(err)
	return result
}

// handOver returns the fault if the pool should move.
func (a Agent) handOver(ctx context.Context, kind string, fault error) error {
	if fault == nil {
		return nil
	}
	if reason := a.Successor.Claim(ctx, kind); reason != nil {
		a.Log(fmt.Sprintf("the pool stays, because %v: %v", reason, fault))
		return nil
	}
	return fault
}

func (a Agent) isFull(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, a.Grace/8)
	defer cancel()
	free := make(chan string, 1)
	go func() {
		out, err := a.Execute(ctx, run.Cmd{Tool: "zfs", Args: []string{"list", "-Hpo", "available", a.Pool}})
		a.warn(err)
		free <- strings.TrimSpace(string(out))
	}()
	select {
	case text := <-free:
		n, isNumber := input.Int(text)
		return isNumber && n < fullBytes
	case <-ctx.Done():
		return false
	}
}
