// Package simulation plays the life of claims on the real controller, binder, trash, schedules, backups and standby.
// Only ZFS, the kernel's servers, restic and Kubernetes are fakes. docs/development/simulation.md explains the parts.
package simulation

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/tarn-csi/tarn/test/bubble"
	"github.com/tarn-csi/tarn/test/fake/fakebackup"
)

const (
	day         = 24 * time.Hour
	keepDeleted = 7 * day
)

var (
	siteNames  = []string{"production", "staging"}
	claimNames = []string{"files", "disk"}
	targets    = []string{"offsite", "attic"}
)

// world has the sites, and the repositories that they share.
type world struct {
	t            *testing.T
	sites        map[string]*site
	repositories map[string]*fakebackup.Repository
	*ledger
	outcome
	serial int
}

// outcome is the result of a story.
type outcome struct {
	// played omits the steps that were not possible. trace also has what Tarn has answered.
	played story
	trace  []string
	// finding has stopped the story. It is nil if the story has no fault.
	finding *finding
}

// simulate plays the steps that next returns, and then checks that everything can be cleaned up.
func simulate(t *testing.T, next func(*world) (step, bool)) outcome {
	w := &world{sites: map[string]*site{}, repositories: map[string]*fakebackup.Repository{}, ledger: newLedger()}
	for _, name := range targets {
		w.repositories[name] = fakebackup.NewRepository()
		w.repositories[name].Salt = name
	}
	cryptotest.SetGlobalRandom(t, 0) // UUIDs
	bubble.Test(t, func(t *testing.T) {
		w.t = t
		defer w.catchStop()
		for x, exists := next(w); exists; x, exists = next(w) {
			w.play(x)
		}
		w.windUp()
	})
	return w.outcome
}

func (w *world) play(x step) {
	if !w.isPossible(x) {
		return
	}
	w.played = append(w.played, x)
	w.trace = append(w.trace, time.Now().Format("Jan 2 15:04 ")+x.String())
	s := w.site(x.site)
	x.action.run(s, s.claims[x.claim])
	w.audit(s)
	for _, each := range w.allSites() {
		each.idle()
	}
}

func (w *world) isPossible(x step) bool {
	s := w.site(x.site)
	return x.action.needs == nil || x.action.needs(s, s.claims[x.claim])
}

// site installs Tarn at the first mention of a name.
func (w *world) site(name string) *site {
	if w.sites[name] == nil {
		w.sites[name] = newSite(w, name)
	}
	return w.sites[name]
}

func (w *world) allSites() (list []*site) {
	for _, name := range slices.Sorted(maps.Keys(w.sites)) {
		list = append(list, w.sites[name])
	}
	return list
}

// pass lets days go by, with their backups, snapshots and rounds.
func (w *world) pass(days int) {
	for range days {
		time.Sleep(day)
		for _, s := range w.allSites() {
			s.idle()
			s.updateStandby()
			s.mayHaveUnseenCopy = s.mayHaveUnseenCopy && !s.readsDaily()
		}
	}
}

func (w *world) newName(prefix string) string {
	w.serial++
	return fmt.Sprint(prefix, "-", w.serial)
}

func (w *world) note(format string, args ...any) {
	w.trace = append(w.trace, "    "+fmt.Sprintf(format, args...))
}
