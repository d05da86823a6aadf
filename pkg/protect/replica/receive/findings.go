package receive

import (
	"fmt"
	"strings"
	"sync"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Memory holds the failures of earlier rounds of one copy. After a restart, the next round finds them again.
// The zero value is ready for use.
type Memory struct {
	// leftovers has the error of each dataset that could not be cleaned up, by GUID.
	leftovers sync.Map
	// mismatched has the UUIDs of the volumes that accept no incremental stream.
	mismatched sync.Map
}

// noteCleanup records the result of a cleanup, and reports whether it has succeeded. A failure stops neither
// the round nor a promotion.
func (c Copy) noteCleanup(e *manifest.Entry, err error) bool {
	if err == nil {
		c.Memory.leftovers.Delete(manifest.GUID(e.Dataset))
	} else if _, isKnown := c.Memory.leftovers.Swap(manifest.GUID(e.Dataset), err); !isKnown {
		c.Log.WithError(err).WithField("dataset", e.Name).Warn("cannot clean up a dataset of the standby")
	}
	return err == nil
}

// Findings describes the datasets of a copy that need attention.
type Findings struct {
	// Diverged has full names. The others have names relative to the parent.
	Diverged, Vanished, Unexplained, Damaged []string
	leftovers                                []string
	// HeldBytes is the space that the rounds cost.
	HeldBytes int64
}

// Examine returns the findings of a listing. It accepts an active copy too.
func (c Copy) Examine(tree manifest.Tree) (f Findings) {
	for _, e := range tree {
		f.HeldBytes += heldBytes(e)
		if strings.HasPrefix(e.Path, record.DivergedPrefix) {
			f.Diverged = append(f.Diverged, e.Name)
		}
		if isVanished(e) {
			f.Vanished = append(f.Vanished, e.Path)
		}
		if e.IsVolume() && absenceOf(e) == unexplained {
			f.Unexplained = append(f.Unexplained, e.Path)
		}
		if isDamaged(e) {
			f.Damaged = append(f.Damaged, e.Path)
		}
		if err, isLeft := c.Memory.leftovers.Load(manifest.GUID(e.Dataset)); isLeft {
			f.leftovers = append(f.leftovers, fmt.Sprintf("%s (%v)", e.Name, err))
		}
	}
	return f
}

// Concerns returns the findings that need an administrator, with their remedies.
func (f Findings) Concerns() (list []string) {
	add := func(format string, names []string) {
		if len(names) > 0 {
			list = append(list, fmt.Sprintf(format, volume.ShortList(names)))
		}
	}
	add("these volumes have vanished from the active host without a deletion: %s; on the standby, run `tarn pool restore`, or destroy these last copies with `tarn pool discard`", f.Vanished)
	add("these volumes are damaged: %s; a round replaces them on a standby; after a promotion, see docs/standby-repair.md", f.Damaged)
	add("these leftovers of rounds cannot be cleaned up: %s", f.leftovers)
	return list
}

func heldBytes(e *manifest.Entry) int64 {
	if strings.HasPrefix(e.Path, partialPrefix) || isObsolete(e) || absenceOf(e) == unexplained {
		return e.Bytes("used")
	}
	return e.RoundBytes()
}
