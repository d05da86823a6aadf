package check

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/node/isolate"
	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// isolation checks that the firewall rules that keep pods from the storage hosts are loaded. It does not check whether
// traffic can bypass them, because the daemon reports that as a problem.
func (c *Checker) isolation(_ context.Context, add func(...Finding)) {
	if !c.cfg.Isolation.Enabled && c.cfg.Serves(volume.NFS) {
		add(warn(status.IsolationSubject, "remove `enabled: false` from this node's setting isolation, and restart Tarn",
			"disabled, so any pod can read and write this node's NFS volumes, unless your own firewall prevents it"))
	} else if c.cfg.Isolation.Enabled || c.cfg.Serves(volume.NVMe) {
		add(isolationFinding(isolate.HasRules(c.cfg.DriverName)))
	}
}

func isolationFinding(hasRules bool, err error) Finding {
	switch {
	case err != nil:
		return warn(status.IsolationSubject, "", "%v", err)
	case !hasRules:
		return warn(status.IsolationSubject, "start Tarn, or see its log", "enabled, but the rules are missing")
	}
	return ok(status.IsolationSubject, "the rules that keep pods from the storage hosts are loaded")
}
