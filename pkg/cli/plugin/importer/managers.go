package importer

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
)

// The API server records which program has set each field, in managedFields. A program that applies on the server, as
// Flux and Helm 4 do, can change only its own fields without a conflict, and removes those that its manifest lacks.
// The creator of an object gets all its fields, so a new claim needs the managers of the old one.

// specOf returns the fields of the spec in an entry of managedFields, and the set of fields that contains them.
func specOf(entry kubectl.Fields) (spec, all kubectl.Fields) {
	all, _ = entry["fieldsV1"].(kubectl.Fields)
	spec, _ = all["f:spec"].(kubectl.Fields)
	return spec, all
}

// wasCreatedByTarn reports whether the plugin has created a claim, and has not yet returned its fields to their managers.
func wasCreatedByTarn(c *kubectl.Claim) bool {
	return slices.ContainsFunc(c.ManagedFields, func(entry kubectl.Fields) bool {
		spec, _ := specOf(entry)
		return entry["manager"] == kubectl.FieldManager && len(spec) > 0
	})
}

// isFromCreation reports whether an entry only records who created the claim: the plugin, the plugin of version 0.5.0
// (kubectl-create), or a user who applied a claim that Tarn had printed. No tool needs such an entry.
func isFromCreation(entry kubectl.Fields) bool {
	spec, _ := specOf(entry)
	hasAppliedTarnsClaim := entry["manager"] == "kubectl-client-side-apply" && spec["f:volumeName"] != nil
	return entry["manager"] == kubectl.FieldManager || entry["manager"] == "kubectl-create" || hasAppliedTarnsClaim
}

// mutableFields lists the fields of a bound claim's spec that can change.
var mutableFields = []string{"f:resources", "f:volumeAttributesClassName"}

// managersToKeep returns managedFields without the claim's creator, and without a manager for any immutable field, so that no
// program tries to remove one.
func managersToKeep(entries []kubectl.Fields) (result []kubectl.Fields) {
	for _, entry := range entries {
		if isFromCreation(entry) {
			continue
		}
		spec, all := specOf(entry)
		entry, all, spec = maps.Clone(entry), maps.Clone(all), maps.Clone(spec)
		maps.DeleteFunc(spec, func(name string, _ any) bool { return !slices.Contains(mutableFields, name) })
		delete(all, "f:spec")
		if len(spec) > 0 {
			all["f:spec"] = spec
		}
		if len(all) > 0 {
			entry["fieldsV1"] = all
			result = append(result, entry)
		}
	}
	return result
}

const fluxManager = "kustomize-controller"

// isExposedToFlux reports whether Flux has volumeName, or would take it over. If git lacks the field, Flux then fails to
// remove it, and with force deletes the claim.
func isExposedToFlux(c *kubectl.Claim) bool {
	return slices.ContainsFunc(c.ManagedFields, func(entry kubectl.Fields) bool {
		spec, _ := specOf(entry)
		manager := fmt.Sprint(entry["manager"])
		return spec["f:volumeName"] != nil && (strings.HasPrefix(manager, "kubectl") || manager == fluxManager)
	})
}

// repairClaim corrects the field managers of a claim that version 0.5.0 has created. A claim whose own manifest sets
// volumeName looks the same, and the correction does it no harm.
func (j *job) repairClaim(ctx context.Context) error {
	claim, err := kubectl.Get[kubectl.Claim](ctx, j.Kube, j.name().Namespace, j.name().Claim, kubectl.WithManagers)
	if claim == nil || !isExposedToFlux(claim) {
		return err
	}
	if j.IsDryRun {
		j.addNotes("if its manifest has no volumeName, Flux would reject it, and with force delete it: repeat the command without --dry-run to repair its field managers")
		return nil
	}
	if _, err := kubectl.Patch[kubectl.Claim](ctx, j.Kube, claim.Meta, kubectl.Fields{"managedFields": managersToKeep(claim.ManagedFields)}, nil); err != nil {
		return err
	}
	j.addNotes("repaired its field managers, so that Flux and Helm can change it: if its manifest has a dataSource, dataSourceRef or selector that the claim lacks, remove those")
	return nil
}
