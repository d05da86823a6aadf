package daemon

import (
	"context"
	"os"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/status"
)

// completeSources adds the sources of problems that belong to no single service. No view may read the
// sources before this call, and nothing may change them afterwards.
func (d *daemon) completeSources() {
	s, standby := &d.mon.sources, d.cfg.Replication.Standby
	s.Ready = readyOrStandby(d.volumes, d.identity.Ready)
	if d.cfg.HasPools() {
		s.Standby.Host, s.Standby.Pools, s.Standby.Interval = standby.Host, standby.Pools, standby.Interval
	}
	if d.tlsSource != nil {
		s.Certificate = func() (c status.Certificate) {
			c.File, c.Expires = d.tlsSource.Expiry()
			c.IsMissing = c.File == ""
			return c
		}
	}
	if holder := d.member.holder; holder != nil {
		s.Machines = holder.Problem
	}
	if settings := d.member.settings; settings != nil {
		s.CutOff = settings.Problem
	}
	if d.cluster != nil && d.cluster.keeper != nil {
		s.Keys = d.cluster.keeper.Problems
	} else if d.volumes != nil {
		s.Keys = d.keyFileProblems
	}
}

func (d *daemon) keyFileProblems() status.Keys {
	if err := d.volumes.Publisher().MasterKeyError(); err != nil {
		return status.Keys{status.MasterKeyRefused: err.Error()}
	}
	return nil
}

// handleProblems answers api.GetProblems.
func (d *daemon) handleProblems(commands *admin.Server) {
	api.GetProblems.Handle(commands, func(context.Context, admin.None, func(admin.None)) ([]status.Problem, error) {
		return d.mon.sources.State().Examine(time.Now()).Problems(), nil
	})
}

// startEvents reports the problems to Kubernetes, if the daemon has a cluster and events are on.
func (d *daemon) startEvents(background context.Context) {
	k8s := d.cluster
	if k8s == nil || !d.cfg.Events {
		return
	}
	pod := kube.Reference{APIVersion: "v1", Kind: "Pod", Namespace: k8s.client.Namespace, Name: os.Getenv(podName), UID: os.Getenv(podUID)}
	d.log.WithField("pod", pod.Name).Info("reporting conditions as Kubernetes events")
	recorder := kube.NewRecorder(kube.RecorderConfig{Driver: d.cfg.DriverName, Pod: pod, API: k8s.client, Findings: d.findings, OnSend: d.mon.metrics.Events(), Log: d.log})
	d.work.Go(func() error { recorder.Run(background); return nil })
}

func (d *daemon) findings() []kube.Finding {
	state := d.mon.sources.State()
	if d.poller != nil {
		return d.poller.Findings(state.Examine(time.Now()))
	}
	return kube.Findings(d.relay.Unreported(state))
}
