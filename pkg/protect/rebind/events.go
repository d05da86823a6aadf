package rebind

import (
	"context"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/kube"
)

func (b *Binder) recordEvent(ctx context.Context, claim kube.Claim, reason, message string) {
	log := b.cfg.Log.WithFields(logrus.Fields{"owner": claim.Namespace + "/" + claim.Name, "result": message})
	log.Info("claim has an earlier volume")
	if !b.cfg.Events {
		return
	}
	if err := b.cfg.Cluster.RecordEvent(ctx, claim, reason, message); err != nil {
		log.WithError(err).Warn("cannot create an event on the claim")
	}
}
