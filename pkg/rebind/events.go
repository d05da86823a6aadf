package rebind

import (
	"context"
	"fmt"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/lineage"
	"github.com/tarn-csi/tarn/pkg/rebind/source"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// maxUnwarned limits the claims that wait for Run. peekTimeout limits its wait for the hosts.
	maxUnwarned = 10000
	peekTimeout = 10 * time.Second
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

func (b *Binder) warnLater(o volume.Owner) {
	select {
	case b.created <- o:
	default:
		b.cfg.Log.WithField("owner", o.String()).Warn("too many new claims to look for their earlier volumes")
	}
}

// Run warns each new claim without rebind if a volume with the data of an earlier claim is waiting, for example from
// another cluster. It returns when ctx ends.
func (b *Binder) Run(ctx context.Context) {
	for {
		select {
		case o := <-b.created:
			if err := b.warn(ctx, o); err != nil {
				b.cfg.Log.WithError(err).WithField("owner", o.String()).Debug("cannot look for all earlier volumes")
			}
		case <-ctx.Done():
			return
		}
	}
}

func (b *Binder) warn(ctx context.Context, o volume.Owner) error {
	a, silence := askAll(ctx, b.cfg.Hosts, source.Query{Search: source.Peek, Owner: o}, peekTimeout)
	for _, c := range lineage.Volumes(a.Candidates).Only(func(c reassign.Candidate) bool { return !c.IsNamed(o.Volume) }) {
		cluster, err := b.cfg.Cluster.ID(ctx)
		if err != nil {
			return err
		}
		if c.Assignment.Cluster == cluster && !c.Assignment.IsWaiting {
			continue
		}
		pv, err := b.pvOf(ctx, c)
		if err != nil {
			return err
		}
		if pv.Name != "" {
			continue
		}
		claim, err := b.cfg.Cluster.Claim(ctx, o)
		if isFor(claim, o) && !claim.BelongsToPod {
			b.recordEvent(ctx, claim, kube.ReasonEarlierVolume, fmt.Sprintf("the claim has a new, empty volume, but %s has the data of an earlier claim with this name: "+
				"to get it, save any new data, run `tarn recover`, and recreate the claim in a class with the parameter rebind", c.Volume))
		}
		return err
	}
	return silence
}
