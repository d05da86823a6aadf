package rebind

import (
	"context"
	"fmt"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/protect/lineage"
	"github.com/tarn-csi/tarn/pkg/protect/rebind/source"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// This file warns claims without rebind of their earlier data. It does so after their binding, and so delays none.

const (
	// maxUnwarned limits the claims that wait for Run. peekTimeout limits its wait for the hosts.
	maxUnwarned = 10000
	peekTimeout = 10 * time.Second
)

func (b *Binder) warnLater(queue chan<- volume.Owner, o volume.Owner) {
	select {
	case queue <- o:
	default:
		b.cfg.Log.WithField("owner", o.String()).Warn("too many new claims to look for their earlier volumes")
	}
}

func (b *Binder) warnEach(ctx context.Context, queue <-chan volume.Owner, warn func(context.Context, volume.Owner) error) {
	for {
		select {
		case o := <-queue:
			if err := warn(ctx, o); err != nil {
				b.cfg.Log.WithError(err).WithField("owner", o.String()).Debug("cannot look for all earlier volumes")
			}
		case <-ctx.Done():
			return
		}
	}
}

// warnOfVolume finds a volume that is waiting for the claim, for example one of another cluster.
func (b *Binder) warnOfVolume(ctx context.Context, o volume.Owner) error {
	a, silence := askAll(ctx, b.cfg.Hosts, source.Query{Search: source.Peek, Owner: o}, peekTimeout)
	for _, c := range lineage.Volumes(a.Candidates).Only(func(c reassign.Candidate) bool { return !c.IsNamed(o.Volume) }) {
		cluster, err := b.clusterID(ctx)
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

// warnOfBackup finds the backups of an earlier cluster. Within one cluster, a user who deletes a claim without rebind
// expects an empty one.
func (b *Binder) warnOfBackup(ctx context.Context, o volume.Owner) error {
	cluster, err := b.clusterID(ctx)
	if err != nil {
		return err
	}
	a, silence := askAll(ctx, b.cfg.Hosts, source.Query{Search: source.Backups, Owner: o, Cluster: cluster, AcceptsRecent: true}, askTimeout)
	earlier := lineage.Volumes(a.Candidates).Only(func(c reassign.Candidate) bool { return c.Owner.Volume != o.Volume })
	last := lineage.Decide(earlier, cluster).Last
	isOfEarlierCluster := func(c reassign.Candidate) bool {
		return c.Choice.Cluster != "" && c.Choice.Cluster != cluster && c.Backup.Standing != reassign.Concurrent
	}
	if len(last) == 0 || len(last.Only(isOfEarlierCluster)) < len(last) {
		return silence
	}
	claim, err := b.cfg.Cluster.Claim(ctx, o)
	if isFor(claim, o) && !claim.BelongsToPod {
		b.recordEvent(ctx, claim, kube.ReasonEarlierVolume, fmt.Sprintf("the claim has a new, empty volume, but an earlier claim with this name has left %s: "+
			"to get that data, run `tarn backup restore %s --as %s`, and recreate the claim from its output", firstOf(last), last[0].UUID, o))
	}
	return err
}
