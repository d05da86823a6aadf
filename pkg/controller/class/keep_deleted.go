package class

import (
	"regexp"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/input"
)

// MaxKeepDeleted is the longest time for which the trash keeps a volume that can expire.
const MaxKeepDeleted = 3650 * 24 * time.Hour

// KeepForRebind is the default of keepDeleted for a volume with rebind.
const KeepForRebind = 7 * 24 * time.Hour

// unclearDuration matches values such as 7 and 1M. The user probably means days and months, but
// input.Duration would read seconds and minutes.
var unclearDuration = regexp.MustCompile(`^[\d.]*[1-9][\d.]*$|M$`)

func parseKeepDeleted(value string, to *time.Duration) error {
	if on, isBool := input.Bool(value); isBool && !on {
		value = "0"
	}
	d, ok := input.Duration(value)
	if !ok || d < 0 || d > MaxKeepDeleted || unclearDuration.MatchString(strings.TrimSpace(value)) {
		return InvalidParam("keepDeleted", value, "0, or a duration with a unit such as 30m, 12h or 7d, of at most 3650d")
	}
	*to = d
	return nil
}
