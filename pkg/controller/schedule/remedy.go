package schedule

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// maxLargest and maxNamed keep the text of a problem short.
	maxLargest, maxNamed = 3, 8
	// minHeldBytes omits the snapshots that hold little more than metadata.
	minHeldBytes = 1 << 20
)

// remedy returns the advice for a pool that has no room for a snapshot. Deleting files does not help while
// scheduled snapshots hold them, and those expire only after newer ones.
func remedy(all map[string]series) string {
	largest := slices.DeleteFunc(slices.Collect(maps.Values(all)), func(s series) bool { return len(s.times) == 0 || s.heldBytes() < minHeldBytes })
	slices.SortFunc(largest, func(a, b series) int {
		return cmp.Or(cmp.Compare(b.heldBytes(), a.heldBytes()), cmp.Compare(a.Name, b.Name))
	})
	text := "free up space"
	for _, s := range largest[:min(len(largest), maxLargest)] {
		var names []string
		for _, t := range s.times[:min(len(s.times), maxNamed)] {
			names = append(names, record.ScheduledName(t))
		}
		text += fmt.Sprintf("; the snapshots of %s hold %s: if you can lose those earlier states for good, destroy %d of its %d scheduled ones with `zfs destroy -d '%s@%s'`",
			s.Name, volume.Size(s.heldBytes()).Rounded(), len(names), len(s.times), s.Name, strings.Join(names, ","))
	}
	return text
}

// heldBytes returns the size of the data that only the volume's snapshots have.
func (s series) heldBytes() int64 { return s.Bytes("usedbysnapshots") }
