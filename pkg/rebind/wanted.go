package rebind

import (
	"context"
	"fmt"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func annotationOf(claim kube.Claim) string {
	return strings.TrimSpace(claim.Annotations[reassign.Annotation])
}

// wantedBy returns the claim's own annotation, or else the one that the previous claim has left for it.
func (b *Binder) wantedBy(ctx context.Context, claim kube.Claim) (string, error) {
	if own := annotationOf(claim); own != "" || b.cfg.Claims == nil {
		return own, nil
	}
	value, err := b.cfg.Claims.Inherited(ctx, claim)
	if err != nil {
		return "", fault.New(fault.Unavailable, "cannot read whether the previous claim had the annotation %s: %w", reassign.Annotation, err)
	}
	return value, nil
}

// explainWanted names the origin of an inherited annotation, because the claim does not show it.
func explainWanted(err error, claim kube.Claim, wanted string) error {
	if wanted == annotationOf(claim) || wanted == "" {
		return err
	}
	return fmt.Errorf("%w (the previous claim has left %s=%s for this claim: to drop that, recreate the claim)", err, reassign.Annotation, volume.Printable(wanted))
}
