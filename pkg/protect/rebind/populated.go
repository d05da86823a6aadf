package rebind

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/protect/rebind/source"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// warnPopulated warns the claim behind a populator's temporary claim that its earlier data stays unused. It cannot
// get that data, because the populator would overwrite it. made is the search for the temporary claim.
func (b *Binder) warnPopulated(ctx context.Context, made *search, temporary kube.Claim) {
	claim, err := b.populatedBy(ctx, temporary)
	if err != nil {
		b.cfg.Log.WithError(err).WithField("owner", made.owner.String()).Warn("cannot find the claim behind a populator's claim")
	}
	if claim.UID == "" || input.Word(annotationOf(claim)) == volume.RebindEmpty {
		return
	}
	s := &search{hosts: made.hosts, cluster: made.cluster, target: made.target, owner: volume.Owner{Namespace: claim.Namespace, Claim: claim.Name, Volume: made.owner.Volume}}
	silence := s.askPools(ctx, source.Find)
	s.askBackups(ctx)
	if message := s.unusedData(silence, "delete the claim and any DataVolume, and create the claim without a data source and"); message != "" {
		b.recordEvent(ctx, claim, kube.ReasonEarlierVolume, "a populator fills a new volume for the claim, "+message)
	}
}

// populatedBy returns the zero value unless a populator has created the claim for another that still exists.
func (b *Binder) populatedBy(ctx context.Context, temporary kube.Claim) (kube.Claim, error) {
	if b.cfg.Claims == nil {
		return kube.Claim{}, nil
	}
	found, err := b.cfg.Claims.Populated(ctx, temporary)
	if found.UID == "" {
		return kube.Claim{}, err
	}
	claim, err := b.cfg.Cluster.Claim(ctx, volume.Owner{Namespace: found.Namespace, Claim: found.Name})
	if claim.UID != found.UID {
		return kube.Claim{}, err
	}
	return claim, nil
}
