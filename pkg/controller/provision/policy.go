package provision

import (
	"context"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// changePolicy applies mutable parameters to a volume's policy. It also returns the property to set, or nil.
func (pr *Provisioner) changePolicy(r *record.Volume, mutable map[string]string) (class.Policy, []zfs.Setting, error) {
	change := class.PolicyChangeOf(mutable)
	if len(change) == 0 {
		return r.Policy, nil, nil
	}
	policy, err := change.Apply(r.Policy, r.Params)
	if err != nil {
		return r.Policy, nil, err
	}
	// A retry succeeds even if the volume's target is no longer configured.
	if err := change.CheckTarget(policy, pr.cfg.BackupTargets); err != nil && policy != r.Policy {
		return r.Policy, nil, err
	}
	settings, err := r.ChangedPolicy(policy, time.Now())
	return policy, settings, err
}

// PolicyAfter returns the policy that a change gives a volume. It refuses a target that this host lacks.
func (pr *Provisioner) PolicyAfter(r *record.Volume, change class.PolicyChange) (class.Policy, error) {
	policy, _, err := pr.changePolicy(r, change)
	return policy, err
}

// checkTarget rejects a new volume whose backups this host cannot make.
func (c creation) checkTarget(ctx context.Context) error {
	return c.unlessExisting(ctx, class.PolicyChangeOf(c.request.Parameters, c.request.Mutable).CheckTarget(c.Policy, c.cfg.BackupTargets))
}

// warnOfThickSchedule logs the hidden cost of a schedule for a thick volume.
func (pr *Provisioner) warnOfThickSchedule(id volume.ID, p class.Params, policy class.Policy) {
	if warning := policy.Warning(p); warning != "" {
		pr.pools.Log(id).WithField("cause", warning).Warn("scheduled snapshots need extra space")
	}
}
