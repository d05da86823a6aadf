package client

import (
	"context"
	"errors"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/cli/dispatch"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/orphan"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/daemon/assemble"
)

// Hosts is the destination of a command's calls. With a Fleet, they go to its hosts. Otherwise they go to this
// machine's daemon, and if that is not running, the command's own process answers those in withoutDaemon.
type Hosts struct {
	Config config.Config
	Fleet  *dispatch.Fleet

	// own has the handlers of this process, once they have replaced the daemon. volumes is set if they use the pools.
	own     *admin.Server
	volumes *controller.Service
}

// Call makes a call of package api. report can be nil. Without a daemon, it can chroot into the host's root directory.
func Call[Request, Report, Result any](ctx context.Context, h *Hosts, m admin.Method[Request, Report, Result], request Request, report func(Report)) (result Result, err error) {
	if h.Fleet != nil {
		return m.Invoke(ctx, h.Fleet.AsOneHost(), request, report)
	}
	if h.own == nil {
		result, err = callDaemon(ctx, h.Config, m, request, report)
		open := withoutDaemon[string(m)]
		hasNoDaemon := errors.Is(err, admin.ErrNotRunning) || !h.Config.HasPools()
		if open == nil || !hasNoDaemon {
			return result, err
		}
		if err := open(h); err != nil {
			return result, err
		}
	}
	return m.Invoke(ctx, h.own, request, report)
}

// LacksDaemon reports whether an earlier call has found no daemon, and has run in this process.
func (h *Hosts) LacksDaemon() bool { return h.own != nil }

func callDaemon[Request, Report, Result any](ctx context.Context, c config.Config, m admin.Method[Request, Report, Result], request Request, report func(Report)) (result Result, err error) {
	socket, err := api.Socket(c)
	if err != nil {
		return result, err
	}
	result, err = m.Call(ctx, socket, request, report)
	isInterrupted := err != nil && ctx.Err() != nil
	if isInterrupted && string(m) == string(api.ApplyRollback) {
		err = fmt.Errorf("%w: a rollback that has begun continues in the daemon; see its log", err)
	}
	return result, err
}

// Close waits for the operations that calls have started in this process, and releases the pools.
func (h *Hosts) Close() error {
	if h.volumes == nil {
		return nil
	}
	assemble.DrainOperations(quiet.Logger(), h.volumes.Shutdown, assemble.DrainTimeout)
	return h.volumes.Close()
}

// PoolReader lists what is in the pools. With an error, a list has the pools that could be read.
type PoolReader struct {
	FindVolume  func(context.Context, string) (string, error)
	Snapshots   func(context.Context) ([]report.SnapshotEntry, error)
	Recoverable func(context.Context) ([]record.Recoverable, []orphan.Skipped, error)
}

// PoolReader never uses the daemon of this machine, and chroots like OpenPassive instead.
func (h *Hosts) PoolReader() (PoolReader, error) {
	if f := h.Fleet; f != nil {
		return PoolReader{f.FindVolume, f.Snapshots, f.ListRecoverable}, nil
	}
	volumes, err := OpenPassive(h.Config, quiet.Logger())
	if err != nil {
		return PoolReader{}, err
	}
	return PoolReader{volumes.Pools().FindVolume, volumes.Snapshots().Inventory, volumes.Finder.ListRecoverable}, nil
}

// Replicas returns the present state of each copy of a pool. Only a fleet names the host of a copy, and can return
// a list together with an error.
func (h *Hosts) Replicas(ctx context.Context) (copies []dispatch.Replica, _ error) {
	if h.Fleet != nil {
		return h.Fleet.Replicas(ctx, true)
	}
	list, err := Replicas(ctx, h.Config, true)
	for _, r := range list {
		copies = append(copies, dispatch.Replica{Replica: r})
	}
	return copies, err
}
