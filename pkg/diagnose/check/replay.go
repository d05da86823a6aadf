package check

import (
	"slices"
	"strings"
)

// journalReplay checks for the tool and kernel modules that mount.Filesystems.Overlay needs.
// Anything missing is only a warning, because an overlay is needed only for read-only
// volumes with an unclean journal.
func (c *Checker) journalReplay() Finding {
	const what = "journal replay"
	var missing, advice []string
	if _, err := c.lookPath("dmsetup"); err != nil {
		missing = append(missing, "dmsetup")
		advice = append(advice, c.host.distribution().Install("dmsetup"))
	}
	for _, name := range []string{"dm_snapshot", "loop"} {
		if f := c.module(what, name); f.Status != OK {
			missing = append(missing, "module "+name)
			advice = append(advice, f.Advice)
		}
	}
	if len(missing) > 0 {
		return warn(what, strings.Join(slices.Compact(advice), ", and "),
			"missing %s, so read-only volumes that need a journal replay cannot be mounted", strings.Join(missing, ", "))
	}
	return ok(what, "dmsetup and the modules dm_snapshot and loop are available")
}
