package nodeloss

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"os"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/retry"
)

// These are the times of Kubernetes' own controllers. Another Mover leads long before a dead node gets its taint.
const leaseDuration, renewDeadline, retryPeriod = 15 * time.Second, 10 * time.Second, 2 * time.Second

// LeaseName returns the name of the Lease of a driver's election.
func LeaseName(driver string) string {
	sum := sha256.Sum256([]byte(driver))
	return fmt.Sprintf("tarn-node-loss-%x", sum[:4])
}

// campaign takes part in the election until ctx ends, except while this process is unfit.
func (m *Mover) campaign(ctx context.Context) error {
	host, err := os.Hostname()
	if err != nil {
		return err
	}
	config := leaderelection.LeaderElectionConfig{
		Lock: &resourcelock.LeaseLock{
			LeaseMeta: metav1.ObjectMeta{Namespace: m.cfg.API.Namespace, Name: LeaseName(m.cfg.Driver)}, Client: m.cfg.API.Coordination,
			LockConfig: resourcelock.ResourceLockConfig{Identity: host + "_" + rand.Text()},
		},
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
