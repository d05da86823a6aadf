package rebind

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/transfer"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/rebind/source"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// maxNamed limits the volumes in an event.
	maxNamed = 3
	// withoutPopulator takes the annotation and its value.
	withoutPopulator = "to get that data, save any new data, delete the claim and any DataVolume, and create the claim without a data source and with the annotation %s=%s"
)

// warnPopulated warns the claim behind a populator's temporary claim that its earlier data stays unused. It cannot
// get that data, because the populator would overwrite it. made is the search for the temporary claim.
func (b *Binder) warnPopulated(ctx context.Context, made *search, temporary kube.Claim) {
	claim, err := b.populatedBy(ctx, temporary)
	if err != nil {
		b.cfg.Log.WithError(err).WithField("owner", made.owner.String()).Warn("cannot find the claim behind a populator's claim")
	}
	if claim.UID == "" || input.Word(annotationOf(claim)) == transfer.Empty {
		return
	}
	s := &search{hosts: made.hosts, cluster: made.cluster, target: made.target, owner: volume.Owner{Namespace: claim.Namespace, Claim: claim.Name, Volume: made.owner.Volume}}
	if message := s.unusedData(ctx); message != "" {
		b.tell(ctx, claim, kube.ReasonEarlierVolume, "a populator fills a new volume for the claim, "+message)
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

// unusedData describes the earlier data of the claim, and how to get it. It returns "" if there is definitely none.
func (s *search) unusedData(ctx context.Context) string {
	var last *transfer.Candidate
	err := s.askPools(ctx, source.Find)
	if err == nil {
		last, err = s.choose(ctx)
	}
	switch {
	case last != nil && !last.IsNamed(s.owner.Volume):
		return fmt.Sprintf("but its earlier volume %s exists (%s): "+withoutPopulator, last.UUID, describe(last.Place, last.Time), transfer.Annotation, last.UUID)
	case err == nil:
		return ""
	}
	var names []string
	for _, c := range slices.Concat(s.local, s.backups) {
		if c.Place != record.Evicted && len(names) < maxNamed {
			names = append(names, fmt.Sprintf("%s (%s)", c.UUID, describe(c.Place, c.Time)))
		}
	}
	if len(names) == 0 {
		return fmt.Sprintf("but it may have had earlier data: without its data source, it would report: %v", err)
	}
	return fmt.Sprintf("but its earlier volumes include %s: "+withoutPopulator, strings.Join(names, " and "), transfer.Annotation, "UUID")
}
