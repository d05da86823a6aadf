package rebind

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// backedUpSite returns an installation whose claim has a backup with the text "orders".
func backedUpSite(t *testing.T) *site {
	s := newOffsite(t).newSite("production")
	rig.Must(t, s.try(s.request("pvc-first"), ""))
	s.write("orders")
	s.backUp()
	return s
}

func TestADrillWithAnotherNameContinuesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := backedUpSite(t)
		drill := s.newSite("drill")
		drill.bound = drill.restoreAs(s.uuid(), "data").Backups[0].Restored.Name
		drill.write("junk")
		drill.backUp()
		caretaker := backup.New(backup.Config{Now: time.Now, Log: storage.Quiet(), Targets: []*target.Target{{Name: s.target, Repository: s.repositories[s.target]}}})
		r, err := caretaker.Forget(t.Context(), backup.ForgetRequest{Scope: backup.Scope{Selection: catalog.Selection{Namespace: "shop"}, Target: s.target}}, silent)
		if err == nil || len(r.Backups) > 0 {
			t.Errorf("forget lists %d backups, with the error %v", len(r.Backups), err)
		}
	})
}

func TestARestoredVolumeWithoutBackupsHasTheOneThatMadeIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := backedUpSite(t)
		s.loseSite()
		rig.Must(t, s.try(s.request("pvc-second"), ""))
		uuid := s.uuid()
		_, resume := s.repositories[s.target].Stall("read")
		defer resume()
		s.runSchedule(time.Minute)
		for _, selection := range []catalog.Selection{theClaim, {Names: []string{uuid}}} {
			s.loseSite()
			s.act()
			// A router passes the UUID of its plan.
			r, err := s.backups.Restore(t.Context(), backup.RestoreRequest{Scope: backup.Scope{Selection: selection, Target: s.target}, Only: []string{uuid}}, silent)
			if err != nil || len(r.Backups) != 1 || s.zfs.Read(rig.Parent+"/pvc-second") != "orders" {
				t.Errorf("%s: got %+v and %v", selection, r, err)
			}
		}
	})
}

func TestAPublicationForAnUnknownClaimMakesARival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := backedUpSite(t)
		original := s.bound
		s.bound = s.mustRestore(time.Time{})
		s.write("months of work")
		s.MustPublish(rig.To(volume.Volume{ID: "tank/" + original}, rig.NodeA))
		rig.Must(t, s.Unpublish(t.Context(), "tank/"+original, rig.NodeA))
		rig.WantKind(t, s.try(s.request("pvc-next"), ""), fault.Unavailable, "2 earlier volumes")
	})
}

func TestRetentionKeepsTheBackupThatMadeAVolume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := backedUpSite(t)
		first, good := s.uuid(), time.Now()
		s.write("damage")
		s.backUp()
		s.bound = s.mustRestore(good)
		s.write("")
		replacement := s.bound
		// Only the original gets further backups, which make the good one expire.
		backUpOriginal := func() {
			s.act()
			_, err := s.backups.BackUp(t.Context(), backup.Scope{Selection: catalog.Selection{Names: []string{first}}}, silent)
			rig.Must(t, err)
		}
		backUpOriginal() // this also records the replacement
		rig.Must(t, s.Modify(t.Context(), "tank/pvc-first", map[string]string{"backups": "daily=1"}))
		for range 3 {
			time.Sleep(day)
			backUpOriginal()
		}
		s.loseSite()
		rig.Must(t, s.try(s.request("pvc-next"), ""))
		if got := s.read(); got != "orders" {
			t.Errorf("the claim has %q instead of the data of %s", got, replacement)
		}
	})
}
