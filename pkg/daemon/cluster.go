package daemon

import (
	"context"
	"sync"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/reconcile"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/kube/keyservice"
)

// The manifests pass the identity of the controller's pod in these environment variables.
const (
	podName = "POD_NAME"
	podUID  = "POD_UID"
)

// cluster is the controller's connection to the Kubernetes API.
type cluster struct {
	client  *kube.Client
	watcher *kube.DriverWatcher
	log     logrus.FieldLogger
	// keeper is nil if no pool needs a master key.
	keeper *keyservice.Keeper
}

// openCluster sets up access to the Kubernetes API. It returns nil in node mode or outside
// Kubernetes. Call it before hostroot.Enter, because the service account's files are visible
// only in the container.
func openCluster(c config.Config, log logrus.FieldLogger) *cluster {
	if c.Mode == config.Node {
		return nil
	}
	client, err := kube.Open(c.Kubeconfig)
	if err != nil {
		log.WithError(err).Warn("no access to the Kubernetes API: events and the CSIDriver check are disabled")
	}
	if client == nil {
		return nil
	}
	return newCluster(client, c, log)
}

func newCluster(client *kube.Client, c config.Config, log logrus.FieldLogger) *cluster {
	object := kube.NewDriverWatcher(kube.DriverConfig{Driver: c.DriverName, Ephemeral: c.Ephemeral.Pool != "", API: client, Log: log})
	return &cluster{client: client, watcher: object, log: log}
}

// run watches the CSIDriver object and manages the CHAP keys until ctx is canceled.
func (k *cluster) run(ctx context.Context) {
	defer k.client.Close() //nolint:errcheck // nothing was written
	var work sync.WaitGroup
	work.Go(func() { k.watcher.Run(ctx) })
	if k.keeper != nil {
		work.Go(func() { k.keeper.Run(ctx) })
	}
	work.Wait()
}

// trackClaims keeps the recorded claims of the volumes up to date until ctx is canceled.
func (k *cluster) trackClaims(ctx context.Context, c config.Config, volumes *controller.Service) {
	(&kube.ClaimTracker{Driver: c.DriverName, API: k.client, Volumes: claimRecords(volumes), Log: k.log}).Run(ctx)
}

func claimRecords(volumes *controller.Service) kube.ClaimRecords {
	return struct {
		*reconcile.Reconciler
		*provision.Provisioner
	}{volumes.Reconciler(), volumes.Provisioner()}
}
