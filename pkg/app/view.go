package app

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/check"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/router/hosts"
	"github.com/tarn-csi/tarn/pkg/router/link"
	"github.com/tarn-csi/tarn/pkg/router/view"
)

const getRouterState admin.Method[admin.None, admin.None, []check.Finding] = "router/state"

// queryInterval is how often `tarn top` in a router locates the pools.
const queryInterval = 10 * time.Second

// startView starts the loops behind a router's status page, metrics and events.
func (d *daemon) startView(background context.Context) {
	leader := &kube.Leader{Driver: d.cfg.DriverName, Log: d.log}
	poller := view.NewPoller(view.Config{Hosts: d.hosts, VolumeMetricsLimit: int(d.cfg.VolumeMetricsLimit), Unbound: d.unboundVolumes, IsLeader: leader.IsHere, Log: d.log})
	d.mon.sources.Fleet, d.mon.sources.SearchHost = poller.Fleet, poller.SearchHost
	d.work.Go(func() error { poller.Run(background); return nil })
	k8s := d.cluster
	if k8s == nil {
		return
	}
	d.work.Go(func() error { return leader.Run(background, k8s.client) })
	d.mon.sources.CSIDriver = k8s.watcher.Fields
	d.work.Go(func() error { k8s.watcher.Run(background); return nil })
	d.work.Go(func() error { poller.TrackClaims(background, k8s.client, d.cfg.DriverName); return nil })
	if d.cfg.Events {
		events := kube.RecorderConfig{Driver: d.cfg.DriverName, Findings: poller.Findings, OnSend: d.mon.metrics.Events()}
		d.work.Go(func() error { k8s.recordEvents(background, events); return nil })
	}
}

func (d *daemon) unboundVolumes() map[string][]string {
	byPool := map[string][]string{}
	if d.janitor != nil {
		for _, u := range d.janitor.Unbound() {
			byPool[u.Pool] = append(byPool[u.Pool], u.Name)
		}
	}
	return byPool
}

// handleView lets routers read the state of this storage host.
func (d *daemon) handleView(on *link.Server) {
	state := d.mon.sources
	state.Ready = readyOrStandby(d.volumes, d.identity.Ready)
	state.CSIDriver, state.NodeStats, state.Trims, state.Locations = nil, nil, nil, nil // they do not describe the storage
	source := &view.Source{State: state, Inventory: d.volumes.Observer().PoolInventory, Claims: kube.NewClaimQueue(claimRecords(d.volumes)), Relay: &d.relay}
	source.Handle(on)
	check.Handle(on, d.cfg, d.runner)
}

// handleRouterState answers CheckRouter.
func (d *daemon) handleRouterState(commands *admin.Server) {
	getRouterState.Handle(commands, func(context.Context, admin.None, func(admin.None)) ([]check.Finding, error) {
		var fields []kube.DriverField
		if d.cluster != nil {
			fields = d.cluster.watcher.Fields()
		}
		return check.RouterState(d.mon.sources.Fleet(), fields), nil
	})
}

// CheckRouter returns the findings of a router and all its hosts.
func CheckRouter(ctx context.Context, c config.Config, log logrus.FieldLogger) []check.Finding {
	checker := check.New(c, run.New(log))
	set, err := OpenHosts(ctx, c, log)
	if err != nil {
		return checker.Directories(nil, err)
	}
	defer set.Close()
	limited, cancel := context.WithTimeout(ctx, summaryTimeout)
	defer cancel()
	own := check.RouterDaemon(getRouterState.Call(limited, summarySocket(c), admin.None{}, nil))
	return append(own, checker.Router(ctx, set)...)
}

// openAndWarn is like OpenHosts, and names each host that does not answer. A command reports only
// the missing pools as errors, which would hide a standby.
func openAndWarn(ctx context.Context, c config.Config, log logrus.FieldLogger, warnings io.Writer) (*hosts.Set, error) {
	set, err := OpenHosts(ctx, c, log)
	if err != nil {
		return nil, err
	}
	for _, h := range set.Hosts() {
		if h.Err != nil && err == nil {
			_, err = fmt.Fprintf(warnings, "warning: the host at %s does not answer: run `tarn check`\n", h.Server)
		}
	}
	return set, err
}

// OpenInventory returns a function that lists the volumes of this storage host, or of all hosts of a
// router. On a host, it chroots like OpenPassive.
func OpenInventory(ctx context.Context, c config.Config, log logrus.FieldLogger, warnings io.Writer) (func(context.Context) ([]report.Entry, error), error) {
	if c.Mode == config.Router {
		set, err := openAndWarn(ctx, c, log, warnings) // the connections last until the command exits
		return view.NewReader(set).Inventory, err
	}
	volumes, err := OpenPassive(c, log)
	if err != nil {
		return nil, err
	}
	return volumes.Observer().Inventory, nil
}

// OpenRates is like OpenInventory for the I/O of the volumes. The function works until ctx ends.
func OpenRates(ctx context.Context, c config.Config, log logrus.FieldLogger, warnings io.Writer) (func(context.Context, time.Duration) (report.Usage, error), error) {
	if c.Mode != config.Router {
		source, err := OpenMeter(ctx, c, log)
		return source.Rates, err
	}
	set, err := openAndWarn(ctx, c, log, warnings)
	if err != nil {
		return nil, err
	}
	// A subscription would make each drain wait for this command.
	go func() {
		for retry.Sleep(ctx, queryInterval) {
			set.Query(ctx)
		}
	}()
	return view.NewReader(set).Rates, nil
}
