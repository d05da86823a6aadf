package check

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/base/run"
)

// slowListings is a host on which a listing of volumes takes longer than any other command may.
type slowListings struct{ tools }

func (s slowListings) Run(ctx context.Context, c run.Cmd) ([]byte, error) {
	if slices.Contains(c.Args, "-d") && !retry.Sleep(ctx, 2*commandTimeout) {
		return nil, ctx.Err()
	}
	return s.tools.Run(ctx, c)
}

func TestSlowListingsAreNoFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestChecker(t, storageFiles, nil)
		c.run, c.timeout = slowListings{healthy(volumeText("a", uuidA, "nfs", false))}, probeTimeout
		list := c.runProbe(t.Context(), probe{"pool", func(ctx context.Context, add func(...Finding)) { c.pool(ctx, c.cfg.Pools[0], add) }})
		want(t, named(t, list, "encryption of tank/csi"), OK)
		want(t, named(t, list, "nfs exports of tank"), OK)
	})
}
