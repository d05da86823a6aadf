package rebind

import (
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestDamageInTheNewTargetIsReported(t *testing.T) {
	withOrders(t, "", func(s *site) {
		s.deleteClaim()
		s.target = "attic"
		s.gets("", "orders")
		s.write("work")
		s.sleep(300)
		s.repositories["attic"].Rotten["work"] = true
		s.verify()
		s.loseSite()
		if err := s.try(s.request(s.newName("pvc")), ""); err == nil && !strings.Contains(s.cluster.Event, "damaged") {
			t.Errorf("the claim has %q and the events %q", s.read(), s.cluster.Event)
		}
	})
}

func TestAWaitingClaimHoldsEachRival(t *testing.T) {
	withOrders(t, "", func(s *site) {
		first, uuid := s.bound, s.uuid()
		s.gets(volume.RebindEmpty, "", warned) // the first volume is retained
		s.write("experiment")
		s.bound = first // bound by hand again, and the second is retained
		s.write("work")
		s.deleteClaim()
		req := s.request(s.newName("pvc"))
		for hour := 0; hour < 9*24; hour += 4 {
			err := s.try(req, "")
			if hour == 0 {
				t.Log(err)
			}
			isThere := false
			for _, c := range s.volumes() {
				isThere = isThere || c.UUID == uuid
			}
			if !isThere {
				t.Fatalf("after %d hours, the volume with the last data is gone: %v; %q", hour, err, s.cluster.Event)
			}
			time.Sleep(4 * time.Hour)
		}
	})
}

func TestAWaitingClaimHoldsTheVolumeOfItsAnnotation(t *testing.T) {
	withOrders(t, "", func(s *site) {
		uuid := s.uuid()
		s.write("work")
		s.deleteClaim()
		s.gets(volume.RebindEmpty, "", warned)
		s.deleteClaim()
		s.loseCluster()
		req := s.request(s.newName("pvc"))
		for hour := 0; hour < 9*24; hour += 4 {
			if err := s.try(req, uuid); hour == 0 {
				t.Log(err)
			} else if err == nil {
				t.Fatalf("after %d hours, the claim has %q: %q", hour, s.read(), s.cluster.Event)
			}
			time.Sleep(4 * time.Hour)
		}
	})
}

func TestRestoreAllKeepsTheIDBesideAnUnusedCopy(t *testing.T) {
	withOrders(t, "", func(s *site) {
		name := s.bound
		s.mustRestore(time.Time{})
		s.sleep(2)
		s.loseSite()
		if s.restoreAll(""); s.bound != name {
			t.Errorf("the PersistentVolume names %s, but the restore makes %s", name, s.bound)
		}
	})
}

func TestADeletedNamespaceAfterTwoReplacements(t *testing.T) {
	withOrders(t, "", func(s *site) {
		good := time.Now()
		for range 2 {
			s.write("ruined")
			s.backUp()
			name := s.mustRestore(good)
			s.deleteClaim()
			s.bound = name
			s.write("")
		}
		s.write("work")
		s.sleep(10)
		s.sleep(50)
		s.deleteClaim()
		s.gets("", "work")
	})
}

func TestAnAnnotationInGitAfterASecondLoss(t *testing.T) {
	withOrders(t, "production", func(s *site) {
		uuid := s.uuid()
		s.loseSite()
		s.gets(uuid, "orders")
		s.write("work")
		s.sleep(90)
		s.loseSite()
		s.gets(uuid, "work", warned, uuid)
	})
}

func TestACopyThatOnlyAnOlderHostHasUsedIsNamed(t *testing.T) {
	withOrders(t, "", func(s *site) {
		name := s.mustRestore(time.Time{})
		s.deleteClaim()
		s.bound = name
		s.WriteData(name, volume.NFS, "work") // version 0.4.0 publishes and unpublishes without a mark
		s.sleep(2)
		s.deleteClaim()
		s.gets("", "orders", warned, name)
	})
}

func TestTheRereadOfAnUpgradeIsNoUse(t *testing.T) {
	for _, rereads := range []bool{false, true} {
		t.Run(map[bool]string{false: "control", true: "reread"}[rereads], func(t *testing.T) {
			withOrders(t, "", func(s *site) {
				dataset := rig.Parent + "/" + s.mustRestore(time.Time{})
				d, err := s.Pool.Get(s.t.Context(), dataset)
				rig.Must(s.t, err)
				restored := record.ReadRestored(d)
				restored.Use = record.Use{} // as version 0.4.0 stores it
				setting, err := restored.Setting()
				rig.Must(s.t, err)
				rig.Must(s.t, s.Pool.Put(dataset, setting.Name, setting.Value))
				s.backUp()
				s.write("work")
				s.sleep(90)
				s.deleteClaim()
				s.as040()
				if s.connect(); rereads {
					s.backUp()
				}
				s.getsOrWaits("work")
			})
		})
	}
}

// The pool survives, so the rebuilt cluster has the origin of the lost one.
func TestATrialAfterALostEtcd(t *testing.T) {
	withOrders(t, "", func(s *site) {
		s.write("work")
		s.deleteClaim()
		s.sleep(2, s.newSiteWithTrial(s))
		s.loseCluster()
		s.recoverCluster()
		s.getsOrWaits("work")
	})
}

func (o *offsite) newSiteWithTrial(of *site) *site {
	other := o.newSite("")
	other.chooses("orders")
	other.write("trial")
	other.backUp()
	return other
}

func TestATrialOutlivesAnOutage(t *testing.T) {
	withOrders(t, "", func(s *site) {
		other := s.trial("")
		s.write("work")
		other.sleep(2) // production is down for two days, and its pool survives
		s.loseCluster()
		s.recoverCluster()
		s.getsOrWaits("work")
	})
}

func TestAnUnusedCopyAfterATrialOfIt(t *testing.T) {
	withOrders(t, "", func(s *site) {
		good := time.Now()
		s.write("ruined")
		s.backUp()
		name := s.mustRestore(good)
		s.deleteClaim()
		s.bound = name
		s.write("work")
		s.backUp()
		s.mustRestore(good) // never applied
		s.sleep(2)
		s.loseSite()
		s.getsOrWaits("work")
	})
}

func TestAnUnusedCopyHidesNoDamage(t *testing.T) {
	withOrders(t, "", func(s *site) {
		good := time.Now()
		s.write("work")
		s.backUp()
		s.mustRestore(good)
		s.backUp()
		s.repositories[s.target].Rotten["work"] = true
		s.verify()
		s.loseSite()
		if err := s.try(s.request(s.newName("pvc")), ""); err == nil && !strings.Contains(s.cluster.Event, "damaged") {
			t.Errorf("the claim has %q and the events %q", s.read(), s.cluster.Event)
		}
	})
}
