package app

import (
	"context"
	"os"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/lock"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/move"
	"github.com/tarn-csi/tarn/pkg/ha"
)

// getService takes the name of a ZFS pool.
const getService admin.Method[string, admin.None, move.Service] = "pool/service"

// handleService registers the call with which the resource agent monitors a pool.
func handleService(commands *admin.Server, volumes *controller.Service) {
	getService.Handle(commands, func(ctx context.Context, zpool string, _ func(admin.None)) (move.Service, error) {
		return volumes.Mover().Service(ctx, zpool, volumes.Reconciler().Last())
	})
}

// isArriving reports whether the resource agent is importing the pool or starting the NFS server.
func isArriving() bool {
	held, err := lock.IsHeld(ha.ArrivalLock)
	return held && err == nil // without access to the lock, the daemon only needs a second reconcile
}

// PoolClient calls a running controller for the resource agent. It implements agent.Daemon.
type PoolClient struct {
	// Socket is the result of AdminSocket.
	Socket string
	// Progress receives the steps and warnings of a drain.
	Progress func(line string)
}

// Service implements agent.Daemon.
func (c PoolClient) Service(ctx context.Context, zpool string) (move.Service, error) {
	return getService.Call(ctx, c.Socket, zpool, nil)
}

// Drain implements agent.Daemon.
func (c PoolClient) Drain(ctx context.Context, r move.DrainRequest) error {
	_, err := DrainPool.Call(ctx, c.Socket, r, c.Progress)
	return err
}

// failoverState returns the source of the metrics of high availability, or nil if this host does not
// use it. A broken description of the cluster must not stop the volumes, so it is only logged.
func failoverState(c config.Config, log logrus.FieldLogger) func() (ha.State, error) {
	if !c.HasMovablePools() {
		return nil
	}
	cluster, err := ha.Read(ha.File)
	if err == nil && cluster == nil {
		return nil
	}
	var host string
	if err == nil {
		host, err = os.Hostname()
	}
	if err != nil {
		log.WithError(err).Error("cannot monitor the high availability of the pool")
		return func() (ha.State, error) { return ha.State{}, err }
	}
	return func() (ha.State, error) { return cluster.State(os.DirFS("/"), host) }
}
