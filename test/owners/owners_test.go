//go:build owners

package owners

import (
	"maps"
	"slices"
	"testing"
)

func TestOwners(t *testing.T) {
	s, all := newSite(t), slices.Sorted(maps.Keys(tools))
	for _, scenario := range []struct {
		name  string
		play  func(*testing.T, *site, string)
		tools []string
	}{
		{"Import", importAndUndo, all},
		{"Interruption", interruptImport, []string{"kubectl", "flux-force", "helm4"}},
		{"UndoWithoutEdits", undoWithoutEdits, []string{"flux-force", "helm4"}},
		{"Replace", replaceAndUndo, all},
		{"Restore", restoreAfterALoss, all},
		{"Adoption", adoptACopy, []string{"kubectl", "flux-force"}},
	} {
		t.Run(scenario.name, func(t *testing.T) {
			for _, tool := range scenario.tools {
				t.Run(tool, func(t *testing.T) { scenario.play(t, s, tool) })
			}
		})
	}
	t.Run("ForceAfterUndo", func(t *testing.T) { forceAfterUndo(t, s) })
	t.Run("Quota", func(t *testing.T) { importWithQuota(t, s) })
	t.Run("Move", func(t *testing.T) { moveToAnotherNamespace(t, s) })
	t.Run("Discard", func(t *testing.T) { discardACopy(t, s) })
}
