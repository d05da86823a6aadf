package check

import (
	"context"
	"os"
	"slices"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/cloning"
)

const cloningLine = cloning.Subject

// blockCloning adds a warning if a copy in a dataset can read back wrong data. Unlike the daemon, it does not wait until
// a pod has such a volume.
func (c *Checker) blockCloning(ctx context.Context, add func(...Finding)) {
	mayClone := func(p config.Pool) bool { return c.mayClone(ctx, p) }
	if risk := cloning.Assess(os.DirFS(c.host.path("/"))); risk.Exists() && slices.ContainsFunc(c.cfg.Pools, mayClone) {
		add(warn(cloningLine, risk.Advice, "%s", risk.Message))
	}
}

// mayClone is also true if the feature cannot be read, as on the passive host of a pair.
func (c *Checker) mayClone(ctx context.Context, p config.Pool) bool {
	client, err := zfs.New(c.run, c.cfg.OperationTimeout)
	if err != nil || c.poolState(zpoolOf(p)).Status == Fail {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	state, err := client.PoolProperty(ctx, p.Parent, cloning.Feature)
	return err != nil || state != cloning.Disabled
}
