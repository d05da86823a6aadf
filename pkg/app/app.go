// Package app builds the driver's services from a configuration, serves them on the CSI
// socket and shuts them down. It contains no volume logic.
package app

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/limit"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/csi"
)

// drainTimeout is how long shutdown waits for running calls.
const drainTimeout = 30 * time.Second

// nodeDrainTimeout is how long shutdown waits for interrupted node operations to return.
const nodeDrainTimeout = 5 * time.Second

// NewLog returns a logger with the configured level and format.
func NewLog(c config.Config, to io.Writer) (*logrus.Logger, error) {
	level, err := logrus.ParseLevel(c.LogLevel)
	if err != nil {
		return nil, err
	}
	log := logrus.New()
	log.SetOutput(to)
	log.SetLevel(level)
	if c.LogFormat == "json" {
		log.SetFormatter(&logrus.JSONFormatter{})
	}
	return log, nil
}

// Run serves CSI requests until ctx is canceled, then waits for running operations.
func Run(ctx context.Context, c config.Config, log *logrus.Logger) error {
	keys, err := readKeys(c)
	if err != nil {
		return err
	}
	tlsFiles, err := openCerts(c, log)
	if err != nil {
		return err
	}
	if tlsFiles != nil {
		defer tlsFiles.Close() //nolint:errcheck // nothing was written
	}
	if err := keys.openFetcher(c, log); err != nil {
		return err
	}
	k8s := openCluster(c, log)
	if err := EnterHostRoot(c.HostRoot); err != nil {
		return err
	}
	if err := keys.ensureKeys(c); err != nil {
		return err
	}
	// Listen first, so that an unusable address is reported before any service starts.
	httpListener, err := listenHTTP(c.HTTPAddress, log)
	if err != nil {
		return err
	}
	mon := newMonitor(c, log)
	tracer, err := newTracer(ctx, c, log)
	if err != nil {
		return err
	}
	defer closeTracer(tracer, log) // runs after all sources of spans have stopped
	runner := run.New(log, mon.metrics.Child, tracer.Child)
	mon.sources.Children = runner.Live
	identity := &csi.Identity{Name: c.DriverName, Version: Version, Topology: len(c.Topology) > 0, Ready: func() error { return nil }}
	var ctrl *csi.Controller
	var node *csi.Node

	// Running calls need the background work during shutdown, so canceling ctx must not stop
	// that work.
	background, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	var work errgroup.Group

	var commands admin.Server
	var volumes *controller.Service
	if c.Mode != config.Node {
		volumes, err = daemonVolumes(c, keys.master, runner, log)
		if err != nil {
			return err
		}
		defer volumes.Close() //nolint:errcheck // the process is exiting
		if err := k8s.keepKeys(c, keys.master, volumes, log); err != nil {
			return err
		}
		ctrl = &csi.Controller{Volumes: volumes}
		identity.Ready = volumes.Ready
		mon.addController(volumes)
		work.Go(func() error { volumes.Run(background); return nil })
		if k8s != nil {
			mon.sources.CSIDriver = k8s.watcher.Fields
			work.Go(func() error { k8s.run(background, c, volumes.Reconciler().Last, mon.metrics); return nil })
			work.Go(func() error { k8s.trackClaims(background, c, volumes); return nil })
		}
		defer drainOperations(log, volumes.Drain, drainTimeout)
	}
	if c.Mode != config.Controller {
		n, pools, err := newNode(c, keys, runner, log)
		if err != nil {
			return err
		}
		defer drainOperations(log, n.Drain, nodeDrainTimeout)
		pods, closeClient, err := newEphemeral(c, n, volumes, log)
		if err != nil {
			return err
		}
		defer closeClient() //nolint:errcheck // the process is exiting
		node = &csi.Node{Node: n, Ephemeral: pods, MaxVolumes: c.MaxVolumesPerNode, Topology: c.Topology}
		health := newHealth(n.Ready)
		mon.addNode(n, health)
		pools.start(background, &work, n, tlsFiles, mon)
		work.Go(func() error { health.run(background); return nil })
		work.Go(func() error { n.Run(background); return nil })
		if keys.fetcher != nil {
			work.Go(func() error { keys.fetcher.Run(background); return nil })
		}
		identity.Ready = chainChecks(identity.Ready, health.last)
	}

	listener, err := listen(c.Endpoint)
	if err != nil {
		return err
	}
	hosted, err := listenDirectory(c, volumes, tlsFiles, log)
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	if hosted != nil {
		hosted.sidecars.Listener, listener = listener, &hosted.sidecars
		mon.sources.DirectoryServer = hosted.answer
		work.Go(func() error { return hosted.run(background) })
	}
	if volumes != nil {
		handleKeys(&commands, volumes)
		handleFind(&commands, volumes)
		handleTrash(&commands, volumes)
		handleDrains(&commands, volumes, hosted)
		work.Go(func() error { return serveAdmin(background, c, &commands, log) })
	}
	work.Go(func() error { serveSummary(background, c, log); return nil })
	if httpListener != nil {
		http := mon.server(readyOrStandby(volumes, identity.Ready))
		work.Go(func() error {
			err := serveHTTP(background, httpListener, http)
			if err != nil {
				log.WithError(err).Error("HTTP server stopped; volumes are not affected")
			}
			return err
		})
		log.WithField("address", httpListener.Addr().String()).Info("listening for metrics, health and status page requests")
	}
	server := grpc.NewServer(append(limit.SocketOptions(), tracer.Server(), grpc.ChainUnaryInterceptor(mon.metrics.Unary, tracer.Unary, csi.Interceptor(log, c.OperationTimeout)))...)
	csi.Register(server, identity, ctrl, node)
	mon.metrics.InitCalls(server.GetServiceInfo())
	log.WithFields(logrus.Fields{"endpoint": c.Endpoint, "mode": c.Mode, "driver": c.DriverName, "version": Version}).Info("serving")

	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	select {
	case err = <-served:
	case <-ctx.Done():
		log.Info("shutting down")
		stopServer(server)
		err = <-served
	}
	stop()
	return errors.Join(err, work.Wait())
}

// stopServer stops the server gracefully, or by force after drainTimeout.
func stopServer(server *grpc.Server) {
	ended := make(chan struct{})
	go func() {
		server.GracefulStop()
		close(ended)
	}()
	timer := time.NewTimer(drainTimeout)
	defer timer.Stop()
	select {
	case <-ended:
	case <-timer.C:
		server.Stop()
		<-ended
	}
}

// drainOperations waits for operations that outlived their requests.
func drainOperations(log logrus.FieldLogger, wait func(context.Context) error, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if err := wait(ctx); err != nil {
		log.WithError(err).Warn("shutdown timed out with an operation running; the next start will clean up")
	}
}

func chainChecks(a, b func() error) func() error {
	return func() error {
		if err := a(); err != nil {
			return err
		}
		return b()
	}
}
