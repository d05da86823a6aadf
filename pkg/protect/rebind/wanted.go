package rebind

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/protect/lineage"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func annotationOf(claim kube.Claim) string {
	return strings.TrimSpace(claim.Annotations[volume.RebindAnnotation])
}

// wantedBy returns the claim's own annotation, or else the one that the previous claim has left for it.
func (b *Binder) wantedBy(ctx context.Context, claim kube.Claim) (string, error) {
	if own := annotationOf(claim); own != "" || b.cfg.Claims == nil {
		return own, nil
	}
	value, err := b.cfg.Claims.Inherited(ctx, claim)
	if err != nil {
		return "", fault.New(fault.Unavailable, "cannot read whether the previous claim had the annotation %s: %w", volume.RebindAnnotation, err)
	}
	return value, nil
}

// explainWanted names the origin of an inherited annotation, because the claim does not show it.
func explainWanted(err error, claim kube.Claim, wanted string) error {
	if wanted == annotationOf(claim) || wanted == "" {
		return err
	}
	return fmt.Errorf("%w (%s %s=%s for this claim: to drop that, recreate the claim)", err, volume.InheritedAnswer, volume.RebindAnnotation, volume.Printable(wanted))
}

// markRefusal lets `kubectl tarn choose` replace an annotation that selects no data. It returns nil for nil.
func (s *search) markRefusal(err error) error {
	if err == nil || s.wanted == "" {
		return err
	}
	return fmt.Errorf("%s: %w", volume.RefusedAnswer, err)
}

// isFromManifest reports whether the claim was created with its annotation, and no user has confirmed it since.
func isFromManifest(claim kube.Claim) bool {
	value := annotationOf(claim)
	isConfirmed := claim.Annotations[volume.ConfirmedAnnotation] == volume.Confirmation(claim.UID, value)
	return value != "" && !isConfirmed && !slices.Contains(claim.AddedAnnotations, volume.RebindAnnotation)
}

// checkLeftover stops an annotation that has stayed in git from costing a later cluster the claim's data. chosen is
// the annotation's result, or nil for an empty volume.
func (s *search) checkLeftover(chosen *reassign.Candidate) error {
	var first string
	for _, c := range s.all() {
		if cluster := c.Choice.Obeyed[input.Word(s.wanted)]; cluster != s.cluster {
			first = cmp.Or(first, cluster)
		}
	}
	last := s.decision().Last.Only(lineage.HasData)
	choosesLast := len(last) == 1 && chosen != nil && s.copyOr(last[0]).UUID == chosen.UUID
	changesNothing := len(last) == 0 || choosesLast
	if !s.isFromManifest || first == "" || changesNothing {
		return nil
	}
	return fault.New(fault.Unavailable, "the annotation %s=%s %s (%s), and the claim would lose %s: "+
		"remove the annotation from the claim and its manifest, or confirm it with `kubectl tarn choose %s --keep`",
		volume.RebindAnnotation, volume.Printable(s.wanted), volume.LeftoverAnswer, volume.Printable(first), firstOf(last), s.owner)
}
