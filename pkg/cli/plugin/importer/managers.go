package importer

import (
	"maps"
	"slices"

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
