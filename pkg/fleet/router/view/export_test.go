package view

import (
	"context"
	"time"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/kube"
)

func (r *Reader) SetTimeout(d time.Duration) { r.timeout = d }

func (p *Poller) Poll(ctx context.Context) { p.poll(ctx) }

func (p *Poller) UpdateClaims(ctx context.Context, api *kube.Client) error {
	return p.updateClaims(ctx, api, config.DefaultDriverName)
}
