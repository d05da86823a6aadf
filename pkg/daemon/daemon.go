package daemon

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/hostroot"
	"github.com/tarn-csi/tarn/pkg/base/limit"
	"github.com/tarn-csi/tarn/pkg/base/logtail"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/base/version"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/csi"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/daemon/assemble"
	"github.com/tarn-csi/tarn/pkg/diagnose/check"
	"github.com/tarn-csi/tarn/pkg/diagnose/risk"
	"github.com/tarn-csi/tarn/pkg/fleet/router"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
	"github.com/tarn-csi/tarn/pkg/fleet/router/placement"
	"github.com/tarn-csi/tarn/pkg/fleet/router/view"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/monitoring/trace"
	"github.com/tarn-csi/tarn/pkg/node/trim"
	"github.com/tarn-csi/tarn/pkg/node/tune"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/rebind"
	"github.com/tarn-csi/tarn/pkg/protect/rebind/source"
	"github.com/tarn-csi/tarn/pkg/protect/replica"
)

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

// daemon holds what the steps of Run share.
type daemon struct {
	cfg       config.Config
	log       *logrus.Logger
	logTail   *logtail.Tail
	keys      keys
	tlsSource *certs.Source
	member    membership
	mon       *monitor
	tracer    *trace.Tracer
	runner    *run.Runner
	identity  *csi.Identity
	// volumes, backups and node are nil if the mode lacks their service.
	volumes *controller.Service
	backups *backup.Service
	node    *csi.Node
	// router, hosts and poller are nil unless this process is a router. janitor also needs Kubernetes.
	router  *router.Router
	janitor *placement.Janitor
	hosts   *hosts.Set
	poller  *view.Poller
	// source is nil without pools, and binder outside Kubernetes.
	source *source.Host
	binder *rebind.Binder
	// pendingHosts returns the other hosts that are not known to be upgraded. It is nil without other hosts.
	pendingHosts func() []string
	// hostAPI and risks are unset without pools.
	hostAPI api.Host
	risks   risk.Finder
	// servers answer CSI calls.
	servers []*grpc.Server
	// cluster is nil outside Kubernetes.
	cluster *cluster
	// mayServe is closed when the controller may open its pools.
	mayServe chan struct{}
	// relay records whether a router sends the events of this storage host.
	relay view.Relay

	// work runs the background loops, which end when stop is called.
	work errgroup.Group
	stop context.CancelFunc
	// cleanups run in reverse order when Run returns.
	cleanups []func()

	backupCheck check.Backup
}

// Run serves CSI requests until ctx is canceled, then waits for running operations.
func Run(ctx context.Context, c config.Config, log *logrus.Logger) error {
	logTail := logtail.New(logTailBytes)
	log.AddHook(logTail)
	backupCheck := check.OpenBackup(c)
	keys, err := readKeys(c)
	if err != nil {
		return err
	}
	tlsSource, id, err := assemble.Identity(c)
	if err != nil {
		return err
	}
	if err := keys.openFetcher(c, log); err != nil {
		return err
	}
	k8s, targets := openCluster(c, log), assemble.OpenBackupTargets(c)
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	member, err := openMembership(c, id, k8s, func() { end(ErrSettingsChanged) }, log)
	if err != nil {
		return err
	}
	tokenDir, err := openSidecarTokenDir()
	if err != nil {
		return err
	}
	if err := hostroot.Enter(c.HostRoot); err != nil {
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

	// Running calls need the background work during shutdown, so canceling ctx must not stop
	// that work.
	background, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	d := &daemon{
		cfg: c, log: log, logTail: logTail, keys: keys, tlsSource: tlsSource, mon: mon, tracer: tracer, runner: runner, stop: stop,
		cluster: k8s, mayServe: make(chan struct{}), backupCheck: backupCheck, member: member,
		identity: &csi.Identity{Name: c.DriverName, Version: version.Version, Topology: len(c.Topology) > 0, Ready: func() error { return nil }},
	}
	defer d.cleanUp()
	d.renewSidecarToken(background, tokenDir)
	if c.Mode == config.Router {
		if err := d.startRouter(background); err != nil {
			return err
		}
		d.startView(background)
	}
	if c.HasPools() {
		if err := d.startController(background); err != nil {
			return err
		}
		if d.backups, err = assemble.Backups(c, targets(runner), d.volumes, runner, log); err != nil {
			return err
		}
		mon.sources.Backups = d.backups.Status
		d.work.Go(func() error { d.backups.Run(background); return nil })
	}
	if c.HasNode() {
		if err := d.startNode(background); err != nil {
			return err
		}
	}
	if err = d.serve(ctx, background, httpListener); context.Cause(ctx) == ErrSettingsChanged {
		return errors.Join(ErrSettingsChanged, err)
	}
	return err
}

func (d *daemon) atExit(cleanup func()) { d.cleanups = append(d.cleanups, cleanup) }

func (d *daemon) cleanUp() {
	for _, cleanup := range slices.Backward(d.cleanups) {
		cleanup()
	}
}

// startController builds the controller service and starts its loops.
func (d *daemon) startController(background context.Context) error {
	k8s := d.cluster
	volumes, err := assemble.DaemonVolumes(d.cfg, d.keys.master, d.runner, d.log)
	if err != nil {
		return err
	}
	d.atExit(func() { _ = volumes.Close() }) // the process is exiting
	if err := k8s.keepKeys(d.cfg, d.keys.master, volumes, d.member.enroller, d.log); err != nil {
		return err
	}
	if s := d.member.settings; s != nil {
		volumes.Publisher().Exclude(s.Identity.IsRemoved)
	}
	d.volumes = volumes
	d.keepCloningOff(background)
	d.watchUpgrades(background)
	d.announceController()
	d.identity.Ready = volumes.Ready
	if err := d.mon.addController(background, d.cfg, volumes, d.runner); err != nil {
		return err
	}
	d.work.Go(func() error {
		select {
		case <-d.mayServe:
			volumes.Run(background)
		case <-background.Done():
		}
		return nil
	})
	if k8s != nil {
		d.mon.sources.CSIDriver = k8s.watcher.Fields
		d.work.Go(func() error { k8s.run(background); return nil })
		d.work.Go(func() error { k8s.trackClaims(background, d.cfg, volumes); return nil })
	}
	d.atExit(func() { assemble.DrainOperations(d.log, volumes.Shutdown, assemble.DrainTimeout) })
	return nil
}

// startNode builds the node service and starts its loops. It must run after startController,
// because ephemeral volumes use the controller of the same process.
func (d *daemon) startNode(background context.Context) error {
	var tuner *tune.Tuner
	if d.cfg.TuneVolumes {
		tuner = tune.New("/sys", d.log)
	}
	n, pools, err := newNode(d.cfg, d.keys, d.runner, tuner, d.log)
	if err != nil {
		return err
	}
	d.atExit(func() { assemble.DrainOperations(d.log, n.Drain, nodeDrainTimeout) })
	pods, closeClient, err := newEphemeral(d.cfg, n, d.volumes, d.log)
	if err != nil {
		return err
	}
	d.atExit(func() { _ = closeClient() }) // the process is exiting
	d.node = &csi.Node{Node: n, Ephemeral: pods, MaxVolumes: d.cfg.MaxVolumesPerNode, Topology: d.cfg.Topology, Zone: d.keys.zone}
	d.identity.Topology = d.identity.Topology || d.cfg.ZoneFromLabel
	if err := d.startIsolation(background, n, pools); err != nil {
		return err
	}
	if err := d.watchNodeID(n.ID()); err != nil {
		return err
	}
	d.announceNode(n.ID())
	health := newHealth(n.Readiness(d.grants().HasController).Check, d.log)
	d.mon.addNode(n, health)
	pools.start(background, &d.work, n, d.tlsSource, d.mon)
	d.work.Go(func() error { health.run(background); return nil })
	d.work.Go(func() error { n.Sweeper().Run(background); return nil })
	d.work.Go(func() error { n.PathKeeper().Run(background); return nil })
	d.watchFilesystems(background, n.Staged())
	d.watchEndedPublications(background, n)
	d.repeat(background, d.cfg.ReconcileInterval, "unmount the dead staging mounts", n.Staged().UnmountDead)
	if tuner != nil {
		d.work.Go(func() error { tuner.Run(background, n.Staged(), d.cfg.ReconcileInterval); return nil })
	}
	if d.cfg.TrimInterval > 0 {
		trimmer := trim.New(n.Staged(), mount.NewFilesystems(d.runner), d.cfg.TrimInterval, d.log)
		d.mon.sources.Trims = trimmer.Stats
		d.work.Go(func() error { trimmer.Run(background); return nil })
	}
	if d.keys.fetcher != nil {
		d.work.Go(func() error { d.keys.fetcher.Run(background); return nil })
	}
	d.identity.Ready = chainChecks(d.identity.Ready, health.last)
	return nil
}

// serve answers requests on all sockets until ctx ends, and then stops the background loops.
// httpListener may be nil.
func (d *daemon) serve(ctx, background context.Context, httpListener net.Listener) error {
	c, log, mon, volumes := d.cfg, d.log, d.mon, d.volumes
	listener, err := listen(c.Endpoint)
	if err != nil {
		return err
	}
	hosted, err := listenDirectory(c, volumes, d.tlsSource, log)
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	replicas, err := d.startReplication(background, hosted)
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	forRouters, err := d.listenForRouters()
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	if err := d.watchFacts(background); err != nil {
		return errors.Join(err, listener.Close())
	}
	d.startMembership(background, hosted)
	listener = d.yieldWhenRemoved(background, listener)
	if hosted != nil {
		mon.sources.DirectoryServer = hosted.answer
		d.watchFailover(background, hosted)
		d.work.Go(func() error { return hosted.run(background) })
	}
	d.startRebind(background, replicas)
	d.watchSaves(background)
	d.completeSources()
	d.startHostAPI(background, replicas)
	d.serveRouters(ctx, forRouters)
	d.startEvents(background)
	if volumes != nil {
		commands := d.hostAPI.ForCommands()
		api.HandleDrains(commands, volumes, hosted, d.checkHandOver)
		if replicas != nil {
			api.HandleReplication(commands, replicas, func(ctx context.Context, contents replica.Contents) api.Standby {
				return d.cluster.compare(ctx, c.DriverName, contents)
			})
		}
		d.work.Go(func() error { return serveAdmin(background, c, commands, log) })
	}
	d.work.Go(func() error { d.serveSummary(background); return nil })
	if httpListener != nil {
		http := mon.server()
		d.work.Go(func() error {
			err := serveHTTP(background, httpListener, http)
			if err != nil {
				log.WithError(err).Error("HTTP server stopped; volumes are not affected")
			}
			return err
		})
		log.WithField("address", httpListener.Addr().String()).Info("listening for metrics, health and status page requests")
	}
	server := grpc.NewServer(append(limit.SocketOptions(), d.callOptions()...)...)
	d.servers = append(d.servers, server)
	csi.Register(server, d.identity, nil, d.node)
	d.registerController(server)
	mon.metrics.InitCalls(server.GetServiceInfo())
	log.WithFields(logrus.Fields{"endpoint": c.Endpoint, "mode": c.Mode, "driver": c.DriverName, "version": version.Version}).Info("serving")

	served := make(chan error, 1)
	go func() { served <- serveGRPC(server, listener) }()
	select {
	case err = <-served:
		d.stopServers()
	case <-ctx.Done():
		log.Info("shutting down")
		d.stopServers()
		err = <-served
	}
	d.stop()
	return errors.Join(err, d.work.Wait())
}

// callOptions returns the options of a server for CSI calls.
func (d *daemon) callOptions() []grpc.ServerOption {
	return []grpc.ServerOption{d.tracer.Server(), grpc.ChainUnaryInterceptor(d.mon.metrics.Unary, d.tracer.Unary, csi.Interceptor(d.log, d.cfg.OperationTimeout))}
}

// serveGRPC serves until the server is stopped. A stop that comes before the start is no error.
func serveGRPC(server *grpc.Server, listener net.Listener) error {
	if err := server.Serve(listener); !errors.Is(err, grpc.ErrServerStopped) {
		return err
	}
	return nil
}

func (d *daemon) stopServers() {
	var all sync.WaitGroup
	for _, server := range d.servers {
		all.Go(func() { stopServer(server) })
	}
	all.Wait()
}

// stopServer stops the server gracefully, or by force after assemble.DrainTimeout.
func stopServer(server *grpc.Server) {
	ended := make(chan struct{})
	go func() {
		server.GracefulStop()
		close(ended)
	}()
	timer := time.NewTimer(assemble.DrainTimeout)
	defer timer.Stop()
	select {
	case <-ended:
	case <-timer.C:
		server.Stop()
		<-ended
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
