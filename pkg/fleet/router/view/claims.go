package view

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/kube"
)

// claimsPerPass is divided among the hosts. It limits the requests to the API server to ten per second.
const claimsPerPass = 100

// TrackClaims reads the claims of volumes for their hosts, until ctx ends or the service account turns out
// to lack the permission.
func (p *Poller) TrackClaims(ctx context.Context, api *kube.Client, driver string) {
	op.Every(ctx, pollInterval, func() bool {
		err := p.updateClaims(ctx, api, driver)
		if kube.StatusCode(err) == http.StatusForbidden {
			p.cfg.Log.WithError(err).Warn("recorded claims are not updated: permission denied")
			return false
		}
		if ctx.Err() == nil && p.logOnce.IsNewError("claims", err) {
			p.cfg.Log.WithError(err).Warn("cannot update a recorded claim, will retry")
		}
		return true
	})
}

func (p *Poller) updateClaims(ctx context.Context, api *kube.Client, driver string) error {
	last := p.last.Load()
	var members []member
	for i, m := range last.members {
		if last.fleet.IsLeader && last.fleet.Hosts[i].Err == nil && len(m.pools) > 0 {
			members = append(members, m)
		}
	}
	_, errs := callAll(ctx, members, pollInterval, func(ctx context.Context, m member) (none struct{}, _ error) {
		return none, m.explain(m.updateClaims(ctx, api, driver, max(claimsPerPass/len(members), 1)))
	})
	return errors.Join(errs...)
}

func (m member) updateClaims(ctx context.Context, api *kube.Client, driver string, limit int) error {
	due, err := takeClaims.Call(ctx, m, limit)
	for _, v := range due {
		b, readErr := kube.ReadBinding(ctx, api, driver, v)
		if readErr != nil {
			return readErr
		}
		_, refusal := settleClaim.Call(ctx, m, claim{v, b})
		err = cmp.Or(err, refusal)
	}
	return err
}
