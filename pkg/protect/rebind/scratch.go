package rebind

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
)

// Parameters returns those of a request. It adds a keepDeleted of zero if the claim belongs to a pod and nobody has chosen a
// time, because scratch data would push real claims out of the trash. A claim that cannot be read keeps the default.
func (b *Binder) Parameters(ctx context.Context, req provision.CreateRequest) map[string]string {
	o := record.OwnerOf(req.Parameters)
	o.Volume = req.Name
	// The host reports an invalid value.
	chosen, err := class.Params{}.WithKeepDeletedOf(class.Merge(req.Parameters, req.Mutable), class.Policy{})
	if o.Claim == "" || err != nil || chosen.HasKeepDeleted() {
		return req.Parameters
	}
	claim, err := b.cfg.Cluster.Claim(ctx, o)
	if err != nil {
		b.cfg.Log.WithError(err).WithField("owner", o.String()).Warn("cannot read whether a claim belongs to a pod")
	}
	if !claim.BelongsToPod || !isFor(claim, o) {
		return req.Parameters
	}
	return class.Merge(req.Parameters, map[string]string{class.ParamKeepDeleted: "0"})
}
