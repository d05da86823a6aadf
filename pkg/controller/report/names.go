package report

import (
	"slices"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// JoinNames sorts, escapes and joins names for a message.
func JoinNames(names []string) string {
	sorted := slices.Sorted(slices.Values(names))
	for i, name := range sorted {
		sorted[i] = volume.Printable(name)
	}
	return volume.ShortList(sorted)
}
