package reconcile

import (
	"context"
	"slices"
	"sync"
)

// maxForeign is the maximum number of exports that reportForeign lists in one log entry.
const maxForeign = 20

// foreignExports remembers which exports reportForeign has already logged for each protocol.
// An export is foreign if this instance does not manage it.
type foreignExports struct {
	mu     sync.Mutex
	logged map[string]map[string]bool
}

// update replaces the stored export names of a protocol with the given list. It returns the
// names that are new.
func (f *foreignExports) update(protocol string, list []string) []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := map[string]bool{}
	var fresh []string
	for _, name := range list {
		now[name] = true
		if !f.logged[protocol][name] {
			fresh = append(fresh, name)
		}
	}
	if f.logged == nil {
		f.logged = map[string]map[string]bool{}
	}
	f.logged[protocol] = now
	return fresh
}

// reportForeign logs the exports that this instance does not manage. Each of them is logged only
// once.
func (rc *Reconciler) reportForeign(ctx context.Context) {
	for _, protocol := range rc.publisher.Protocols() {
		others, err := rc.cfg.Exporters[protocol].ListForeign(ctx)
		if err != nil {
			if rc.logOnce.IsNewError("foreign "+protocol, err) {
				rc.cfg.Log.WithError(err).WithField("protocol", protocol).Error("cannot list the kernel's exports")
			}
			continue
		}
		names := make([]string, len(others))
		for i, o := range others {
			names[i] = o.Name
		}
		slices.Sort(names)
		if fresh := rc.foreign.update(protocol, names); len(fresh) > 0 {
			rc.cfg.Log.WithField("protocol", protocol).WithField("count", len(fresh)).WithField("exports", fresh[:min(len(fresh), maxForeign)]).
				Info("ignoring exports that this driver does not manage")
		}
	}
}
