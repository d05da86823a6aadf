package directory

import (
	"fmt"
	"slices"
)

// FailoverAdvice replaces the advice to import a pool that Pacemaker manages.
const FailoverAdvice = "see `tarn ha status` on a storage host, and never import the pool yourself"

// maxReplaced limits the imports that a subscriber stores for one pool.
const maxReplaced = 32

// ImportName returns the name of a host's import in Report.Replaces.
func ImportName(host, id string) string { return host + "/" + id }

// poolImport identifies one import of one ZFS pool.
type poolImport struct {
	GUID string `json:"guid"`
	Name string `json:"name"`
}

// Imports holds a subscriber's evidence about the order of one pool's imports. A host that resumes
// after a takeover still announces its old import.
//
// Imports compares no clocks or counters, because a stale copy or a rewind sets counters back. It lists
// only imports that are certainly replaced, so a new import is never refused.
type Imports struct {
	// Current is the import that the subscriber last followed.
	Current poolImport `json:"current,omitzero"`
	// IdleHosts have lacked the pool at some time since Current began, so their imports are later ones.
	IdleHosts []string     `json:"idleHosts,omitempty"`
	Replaced  []poolImport `json:"replaced,omitempty"`
}

// Observe returns the evidence after the current reports of the pool.
func (m Imports) Observe(reports []Report) Imports {
	for _, r := range reports {
		if r.State == Exported && !slices.Contains(m.IdleHosts, r.Host) {
			m.IdleHosts = append(slices.Clip(m.IdleHosts), r.Host)
		}
		for _, name := range r.Replaces {
			m = m.withReplaced(poolImport{r.GUID, name})
		}
	}
	return m
}

// Follow returns the evidence after the subscriber has chosen one of the current reports.
func (m Imports) Follow(chosen Report, reports []Report) Imports {
	next := poolImport{chosen.GUID, ImportName(chosen.Host, chosen.Import)}
	if chosen.Import == "" || chosen.GUID == "" {
		return m
	}
	if next.Name != m.Current.Name {
		// A migration leads to another GUID. The old ZFS pool stays imported, and can become active again.
		if next.GUID == m.Current.GUID && slices.Contains(m.IdleHosts, chosen.Host) {
			m = m.withReplaced(m.Current)
		}
		m.IdleHosts = nil
	}
	m.Current = next
	return m.Observe(reports)
}

func (m Imports) withReplaced(old poolImport) Imports {
	if old.GUID != "" && !slices.Contains(m.Replaced, old) {
		m.Replaced = append(slices.Clip(m.Replaced), old)
		m.Replaced = m.Replaced[max(0, len(m.Replaced)-maxReplaced):]
	}
	return m
}

// IsStale reports whether r announces an import that a later one has replaced.
func (m Imports) IsStale(r Report) bool {
	return r.State.Healthy() && slices.ContainsFunc(m.Replaced, func(old poolImport) bool {
		return old.Name == ImportName(r.Host, r.Import) && (r.GUID == old.GUID || r.GUID == "")
	})
}

// StaleReason explains why a subscriber refuses a stale report. It advises a reset, because an
// export would write to the disks.
func StaleReason(r Report) string {
	text := fmt.Sprintf("%[1]s still announces the pool, but another host has imported it since: reset %[1]s", r.Host)
	if r.HasFailover {
		text += ", and see `tarn ha status`"
	}
	return text
}
