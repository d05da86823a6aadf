package rebind

import (
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// These tests follow "Replace a claim's data" in docs/restore.md.

// startOnACopy damages the claim's data, and starts a pod on a copy of the backup before. The schedule saves that copy
// while it is still unused. The damaged volume stays in the pool, and its name is the result.
func (s *site) startOnACopy() (damaged string) {
	good := time.Now()
	time.Sleep(day)
	s.write("damaged")
	s.backUp()
	damaged, s.bound = s.bound, s.mustRestore(good)
	s.runSchedule(10 * time.Minute)
	s.MustPublish(rig.To(volume.Volume{ID: s.id()}, rig.NodeA))
	return damaged
}

// deleteRetained deletes a volume that the claim no longer has.
func (s *site) deleteRetained(name string) {
	bound := s.bound
	s.bound = name
	s.deleteClaim()
	s.bound = bound
}

// wantAfterLosses checks the claim's data after a restore on a new host, and after a rebind in a new cluster.
func (s *site) wantAfterLosses(text string) {
	s.t.Helper()
	s.losePool()
	r := s.restoreAs("shop/data", "")
	if len(r.Backups) != 1 || r.Backups[0].Restored.Name != s.bound || s.read() != text {
		s.t.Fatalf("the restore has returned %+v, want %s with %q", r, s.bound, text)
	}
	s.loseSite()
	s.gets("", text, "from its backup")
}

func TestReplacedDataDoesNotReturn(t *testing.T) {
	withOrders(t, "", func(s *site) {
		s.deleteRetained(s.startOnACopy())
		s.backUp()
		s.wantAfterLosses("orders")
	})
}

func TestARestoreNamesBothVolumesAfterASlowReplacement(t *testing.T) {
	withOrders(t, "", func(s *site) {
		original := s.uuid()
		damaged := s.startOnACopy()
		copied := s.uuid()
		s.runSchedule(day)
		s.deleteRetained(damaged)
		s.backUp()
		s.losePool()
		wantWords(t, strings.Join(s.restoreAs("shop/data", "").Failures, ""), "several volumes", original, copied)
	})
}

func TestAReplacementCanBeCalledOff(t *testing.T) {
	withOrders(t, "", func(s *site) {
		original := s.startOnACopy()
		rig.Must(s.t, s.Unpublish(s.t.Context(), s.id(), rig.NodeA))
		s.deleteClaim()
		s.bound = original
		s.write("repaired")
		s.backUp()
		s.wantAfterLosses("repaired")
	})
}

func TestARebindWarnsOfAReplacementWithoutItsBackup(t *testing.T) {
	withOrders(t, "", func(s *site) {
		s.deleteRetained(s.startOnACopy())
		copied := s.uuid()
		s.loseSite()
		s.gets("", "damaged", warned, copied)
	})
}
