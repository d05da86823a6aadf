package nodeloss

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/kube"
)

// These are the times of Kubernetes' own controllers. Another Mover leads long before a dead node gets its taint.
const leaseDuration, renewDeadline, retryPeriod = 15 * time.Second, 10 * time.Second, 2 * time.Second

// LeaseName returns the name of the Lease of a driver's election.
func LeaseName(driver string) string {
	sum := sha256.Sum256([]byte(driver))
	return fmt.Sprintf("tarn-node-loss-%x", sum[:4])
}

// reportingLock tells a Mover why its Lease is unreadable, which the elector would only log.
type reportingLock struct {
	mover *Mover
	resourcelock.Interface
}

func (l reportingLock) Get(ctx context.Context) (*resourcelock.LeaderElectionRecord, []byte, error) {
	record, raw, err := l.Interface.Get(ctx)
	if ctx.Err() != nil {
		return record, raw, err
	}
	m, failure := l.mover, kube.IgnoreStatus(err, http.StatusNotFound)
	if m.logOnce.IsNewError("election", failure) {
		m.cfg.Log.WithError(failure).Warn("cannot elect the pod that moves the pods of lost nodes, will retry")
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.leaseErr = failure
	return record, raw, err
}

// campaign takes part in the election until ctx ends, except while this process is unfit.
func (m *Mover) campaign(ctx context.Context) error {
	host, err := os.Hostname()
	if err != nil {
		return err
	}
	config := leaderelection.LeaderElectionConfig{
		Lock: reportingLock{m, &resourcelock.LeaseLock{
			LeaseMeta: metav1.ObjectMeta{Namespace: m.cfg.API.Namespace, Name: LeaseName(m.cfg.Driver)}, Client: m.cfg.API.Coordination,
			LockConfig: resourcelock.ResourceLockConfig{Identity: host + "_" + rand.Text()},
		}},
		LeaseDuration: leaseDuration, RenewDeadline: renewDeadline, RetryPeriod: retryPeriod, ReleaseOnCancel: true,
		Callbacks: leaderelection.LeaderCallbacks{OnStartedLeading: m.lead, OnStoppedLeading: func() {}},
	}
	for pause := time.Duration(0); retry.Sleep(ctx, pause); pause = retryPeriod {
		elector, err := leaderelection.NewLeaderElector(config)
		if err != nil {
			return err
		}
		if m.cfg.CheckFit() == nil {
			m.whileFit(ctx, elector.Run)
		}
	}
	return nil
}

func (m *Mover) whileFit(ctx context.Context, run func(context.Context)) {
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel()
	watcher.Go(func() {
		op.Every(ctx, retryPeriod, func() bool { return m.cfg.CheckFit() == nil })
		cancel()
	})
	run(ctx)
}

func (m *Mover) lead(term context.Context) {
	m.cfg.Log.Info("this pod now moves the pods of lost nodes")
	m.mu.Lock()
	defer m.mu.Unlock()
	m.term, m.termBegan = term, time.Now()
}

func isLeading(term context.Context) bool { return term != nil && term.Err() == nil }
