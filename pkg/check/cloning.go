package check

import (
	"context"
	"os"

	"github.com/tarn-csi/tarn/pkg/zfs/cloning"
)

const cloningLine = cloning.Subject

// blockCloning adds a warning if a copy in a dataset can read back wrong data. Unlike the daemon, it does not wait until
// a pod has such a volume.
func (c *Checker) blockCloning(_ context.Context, add func(...Finding)) {
	if risk := cloning.Assess(os.DirFS(c.host.path("/"))); risk != (cloning.Risk{}) {
		add(warn(cloningLine, risk.Advice, "%s", risk.Message))
	}
}
