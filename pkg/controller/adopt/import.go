package adopt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Import describes the claim of a dataset that another CSI driver has made.
type Import struct {
	// Parameters are those of the claim's new StorageClass.
	Parameters   map[string]string
	Modes        []volume.AccessMode
	ClaimedBytes int64
	// Cluster is the value for record.Assignment, or empty.
	Cluster string
}

// hasOldShare reports whether the old driver may still serve the dataset. The caller checks and removes that share.
func (a *adoption) hasOldShare() bool { return a.class != nil && a.request.DryRun }

// readClass selects the protocol, the pool and the parameters.
func (a *adoption) readClass(ctx context.Context) error {
	parameters, err := class.Normalize(a.request.Import.Parameters, class.KnownParameters())
	if err := cmp.Or(err, a.readDataset(ctx)); err != nil {
		return err
	}
	caps := a.capabilities(0)
	variants, err := a.ad.rules.Variants(parameters, nil, caps)
	if err != nil {
		return fmt.Errorf("the class does not fit the claim: %w", err)
	}
	i := slices.IndexFunc(variants, func(v class.Variant) bool {
		return !v.NeedsSource && record.DatasetType(v.Params.Protocol) == a.dataset.Type()
	})
	if i < 0 {
		return fault.New(fault.Invalid, "the class has protocol %s, which cannot serve a ZFS %s: import this claim with another class", variants[0].Params.Protocol, a.dataset.Type())
	}
	a.class = &variants[i]
	p := &a.class.Params
	if p.Encrypted || p.Ephemeral {
		return fault.New(fault.Invalid, "the class has encryption or is ephemeral, which needs a new volume: use another class, or copy the claim")
	}
	p.ZFS, p.Root, p.Thin = map[string]string{}, class.DefaultRoot, true // these shape only new data
	a.request.Protocol, a.request.Pool = p.Protocol, parameters[class.ParamPool]
	return cmp.Or(class.CheckCapabilities(p.Protocol, caps), class.PolicyChangeOf(parameters).CheckTarget(a.class.Policy, a.ad.cfg.BackupTargets))
}

// importSettings returns the properties that CreateVolume would add for the class and the claim.
func (a *adoption) importSettings(p class.Params, bytes int64) ([]zfs.Setting, error) {
	policy, policyErr := record.PolicySettings(a.class.Policy, time.Now())
	// These properties are left from the volume of an undone import.
	earlier := record.Restored{Predecessors: record.ReadRestored(a.dataset).Predecessors}
	if a.class.Policy.Backup != "" {
		earlier = earlier.Replacing(record.UUIDOf(a.dataset))
	}
	assignment, assignmentErr := record.ClaimSettings(volume.Owner{}, record.Assignment{Cluster: a.request.Import.Cluster}, earlier)
	list, err := record.NewClaims(p, a.request.Import.ClaimedBytes, bytes).AppendTo(slices.Concat(policy, assignment))
	if p.Kind() == volume.Disk && err == nil { // no node may ever format it
		var content []zfs.Setting
		content, err = record.Content{Written: true}.ChangedSettings(zfs.Dataset{})
		list = append(list, content...)
	}
	return list, errors.Join(policyErr, assignmentErr, err)
}
