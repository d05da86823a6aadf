package restore

import (
	"cmp"
	"context"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
)

func (h *Host) fill(ctx context.Context, p *pool.Pool, req provision.FillRequest, from data) error {
	id, release := h.Scratch.Reserve(ctx, p)
	req.Dataset = p.Dataset(record.IncomingDir + "/" + record.RestorePrefix + id)
	defer release(req.Dataset)
	ctx, end := p.BeginJob(ctx, req.ID())
	defer end()
	req.Write = func(ctx context.Context) (bool, error) { return from.writeTo(ctx, req.Dataset) }
	if err := h.Provisioner.CreateFilled(ctx, req); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}
