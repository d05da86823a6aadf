package mover_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/importing"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// A cut ends the daemon's changes to ZFS or to the targets after a number of commands. It returns a function that
// reports whether the cut was reached.
type cut func(h *host, after int) (isReached func() bool)

func cutZFS(h *host, after int) func() bool {
	last := h.Pool.Calls() + after
	h.Pool.CutAfter(after, rig.ErrKilled)
	return func() bool { return h.Pool.Calls() > last }
}

func cutTargets(h *host, after int) func() bool {
	last := h.Writes.Operations() + after
	h.Writes.CutAfter(after)
	return func() bool { return h.Writes.Operations() > last }
}

// After a crash in any step, the user can both complete the import and undo it.
func TestCrashAfterEachCommand(t *testing.T) {
	imported := []importing.Step{importing.Prepare, importing.Move}
	for _, c := range []struct {
		before  []importing.Step
		crashes importing.Step
		then    []importing.Step
	}{
		{nil, importing.Prepare, imported},
		{nil, importing.Prepare, []importing.Step{importing.Return}},
		{imported[:1], importing.Move, imported},
		{imported[:1], importing.Move, []importing.Step{importing.Return}},
		{imported, importing.Return, []importing.Step{importing.Return}},
		{imported, importing.Return, imported},
		{imported, importing.Finish, []importing.Step{importing.Finish}},
	} {
		for name, variant := range map[string]struct {
			protocol string
			cut      cut
		}{"share": {volume.NFS, cutZFS}, "disk": {volume.ISCSI, cutZFS}, "target": {volume.ISCSI, cutTargets}} {
			t.Run(fmt.Sprint(name, "/", c.crashes, " then ", c.then), func(t *testing.T) {
				t.Parallel()
				for after, isReached := 0, true; isReached && !t.Failed(); after++ {
					h := newHost(t, variant.protocol)
					h.set(oldParent, "sync=always", "autobackup:offsite=true")
					original := h.oldState()
					h.do(slices.Concat([]importing.Step{importing.CheckImport}, c.before)...)
					isReached = h.crash(c.crashes, variant.cut, after)
					h.do(c.then...)
					h.wantOutcome(c.then[len(c.then)-1], original)
					if t.Failed() {
						t.Logf("the crash was after %d commands", after)
					}
				}
			})
		}
	}
}

// crash runs a step up to a cut, and starts a new daemon.
func (h *host) crash(step importing.Step, cut cut, after int) (wasReached bool) {
	isReached := cut(h, after)
	_, err := h.try(step)
	wasReached = isReached()
	if !wasReached {
		h.must(err)
	}
	h.Pool.Heal()
	h.Writes.Heal()
	h.Start()
	return wasReached
}

// wantOutcome checks the result of the last step. It undoes an open import, which must still be possible.
func (h *host) wantOutcome(last importing.Step, original map[string]string) {
	if last != importing.Return {
		h.publish()
		h.WantData(newName, h.protocol, "old")
		h.unpublish()
		isOpen := last == importing.Move
		hasSnapshot, hasJournal := h.exists(newDataset+"@tarn-import"), h.Property(newDataset, volume.PropImport) != ""
		hasTarget := strings.Contains(strings.Join(h.Targets(), "\n"), oldTarget)
		if hasSnapshot != isOpen || hasJournal != isOpen || hasTarget != (isOpen && h.protocol == volume.ISCSI) {
			h.T.Errorf("safety snapshot: %t, journal: %t, old target: %t", hasSnapshot, hasJournal, hasTarget)
		}
		if h.Property(newDataset, "sync") != "always" || h.Property(newDataset, "autobackup:offsite") != "true" {
			h.T.Error("the volume has lost an inherited property")
		}
		if !isOpen {
			return
		}
		h.do(importing.Return)
	}
	h.wantOldState(original)
	if got := h.read(oldDataset); got != "old" {
		h.T.Errorf("the claim holds %q", got)
	}
}
