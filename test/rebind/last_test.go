package rebind

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/claims"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// withOrders runs a test on a site whose claim has the text "orders" and a backup of it.
func withOrders(t *testing.T, installation string, test func(*site)) {
	synctest.Test(t, func(t *testing.T) {
		s := newOffsite(t).newSite(installation)
		s.gets("", "")
		s.write("orders")
		s.backUp()
		test(s)
	})
}

// gets creates a claim, and checks its text. Without words, it must get no warning.
func (s *site) gets(annotation, text string, words ...string) {
	s.t.Helper()
	rig.Must(s.t, s.try(s.request(s.newName("pvc")), annotation))
	s.wantClaim(text, words...)
}

// chooses is like gets for the unnamed backups of another cluster. The claim must wait, and gets the answer that its error offers.
func (s *site) chooses(text string, words ...string) {
	s.t.Helper()
	err := s.try(s.request(s.newName("pvc")), "")
	offer := regexp.MustCompile("no name connects .* --from ([^`]+)`").FindStringSubmatch(fmt.Sprint(err))
	if offer == nil {
		s.t.Fatalf("the claim must wait for a choice, but has the error %v", err)
	}
	s.gets(volume.RebindFrom+offer[1], text, words...)
}

// getsAfterALostSite needs a choice only if the installation has no name.
func (s *site) getsAfterALostSite(text string) {
	s.t.Helper()
	if s.installation == "" {
		s.chooses(text)
	} else {
		s.gets("", text)
	}
}

func (s *site) wantClaim(text string, words ...string) {
	s.t.Helper()
	events := strings.ReplaceAll(s.cluster.Event, warnedOfCluster, "") // each restored copy from a site without a name has this warning
	if s.read() != text || len(words) == 0 && strings.Contains(events, warned) {
		s.t.Fatalf("the claim has %q and the events %q, want %q", s.read(), s.cluster.Event, text)
	}
	wantWords(s.t, s.cluster.Event, words...)
}

func (s *site) waits(words ...string) {
	s.t.Helper()
	err := s.try(s.request(s.newName("pvc")), "")
	if err == nil {
		s.t.Fatalf("the claim has %q and the events %q, but must wait", s.read(), s.cluster.Event)
	}
	wantWords(s.t, err.Error(), words...)
}

func wantWords(t *testing.T, text string, words ...string) {
	t.Helper()
	for _, w := range words {
		if !strings.Contains(text, w) {
			t.Fatalf("%q lacks %q", text, w)
		}
	}
}

func (s *site) mustRestore(at time.Time) string {
	s.t.Helper()
	name, err := s.restore(theClaim, at)
	rig.Must(s.t, err)
	return name
}

// sleep lets days go by, with a backup on each of the last two.
func (s *site) sleep(days time.Duration, others ...*site) {
	s.act()
	time.Sleep(max(days-2, 0) * day)
	for range min(days, 2) {
		time.Sleep(day)
		for _, each := range append(others, s) {
			each.backUp()
		}
	}
}

const (
	warned          = kube.ReasonEarlierVolume
	warnedOfCluster = warned + ": the claim gets data that another cluster has written"
)

func TestASecondRestoreHasTheDataOfTheBackup(t *testing.T) {
	for name, ruin := range map[string]func(*site){
		"by a pod":    func(s *site) { s.write("ruined") },
		"on the host": func(s *site) { s.WriteData(s.bound, volume.NFS, "ruined") },
	} {
		t.Run(name, func(t *testing.T) {
			withOrders(t, "", func(s *site) {
				good := time.Now()
				for range 3 {
					ruin(s)
					name := s.mustRestore(good)
					if again := s.mustRestore(good); name == s.bound || again != name {
						t.Fatalf("the claim has %s, and the restores give %s and %s", s.bound, name, again)
					}
					s.bound = name
					s.wantClaim("orders")
				}
			})
		})
	}
}

func TestARestoreIsNotRepeatedAfterTheBackupOfItsCopy(t *testing.T) {
	withOrders(t, "", func(s *site) {
		name := s.mustRestore(time.Time{})
		s.backUp()
		if again := s.mustRestore(time.Time{}); again != name {
			t.Errorf("the restores give %s and %s", name, again)
		}
	})
}

func TestAnUnusedCopyNeverBeatsLaterWrites(t *testing.T) {
	for name, lose := range map[string]func(*site){
		"namespace": (*site).deleteClaim,
		"etcd":      func(s *site) { s.loseCluster(); s.recoverCluster() },
		"site":      (*site).loseSite,
		"trash":     func(s *site) { s.deleteClaim(); s.sleep(9) },
	} {
		t.Run(name, func(t *testing.T) {
			withOrders(t, "production", func(s *site) {
				s.mustRestore(time.Time{})
				s.write("work")
				s.sleep(90)
				lose(s)
				s.gets("", "work", warned, "an unused copy of a backup")
			})
		})
	}
}

func TestAnUnusedCopyBindsIfNothingIsNewer(t *testing.T) {
	withOrders(t, "", func(s *site) {
		s.loseSite()
		name := s.mustRestore(time.Time{})
		uuid := s.Property(rig.Parent+"/"+name, volume.PropUUID)
		s.waits("tarn recover")
		s.recoverCluster()
		if s.gets("", "orders"); s.uuid() != uuid {
			t.Error("the backup was restored again")
		}
	})
}

func TestAUsedCopyIsTheLastData(t *testing.T) {
	withOrders(t, "", func(s *site) {
		good := time.Now()
		s.write("ruined")
		s.backUp()
		name := s.mustRestore(good)
		s.deleteClaim()
		s.bound = name
		s.write("")
		s.loseCluster()
		s.recoverCluster()
		s.gets("", "orders")
	})
}

func TestAReplacedVolumeDoesNotBeatTheBackupOfItsSuccessor(t *testing.T) {
	withOrders(t, "", func(s *site) {
		s.gets(volume.RebindEmpty, "", warned)
		s.write("work")
		s.backUp()
		rig.Must(t, s.Pool.Destroy(t.Context(), rig.Parent+"/"+s.bound)) // no record remains
		s.gets("", "work", "from its backup")
	})
}

func TestAnEmptyStartHidesNoLostCluster(t *testing.T) {
	for name, lose := range map[string]func(*site){"site": (*site).loseSite, "etcd": (*site).loseCluster} {
		t.Run(name, func(t *testing.T) {
			withOrders(t, "", func(s *site) {
				orders := s.uuid()
				lose(s)
				rig.Must(t, s.try(s.request(s.newName("pvc"), "rebind", "false", "keepDeleted", "7d"), ""))
				s.write("empty")
				s.backUp()
				empty := s.uuid()
				s.deleteClaim()
				s.waits(orders, empty)
				if name == "etcd" {
					s.recoverCluster()
				}
				s.gets(orders, "orders")
				s.write("work")
				s.deleteClaim()
				s.gets("", "work")
			})
		})
	}
}

func TestAllTargetsAreSearched(t *testing.T) {
	withOrders(t, "production", func(s *site) {
		s.target = "attic"
		s.loseSite()
		s.gets("", "orders")
		s.write("work")
		s.sleep(300)
		s.target = "offsite"
		s.loseSite()
		s.gets("", "work", "from its backup")
	})
}

func TestADataSourceWarnsOfNewerData(t *testing.T) {
	withOrders(t, "", func(s *site) {
		uuid, source := s.uuid(), s.MustCreate(rig.Sized(rig.Request("seed", volume.NFS), 2*rig.MiB, 0))
		s.deleteClaim()
		rig.Must(t, s.try(rig.From(s.request(s.newName("pvc")), rig.OfVolume(source.ID)), ""))
		s.wantClaim("", warned, "data source", volume.RebindAnnotation+"="+uuid)
		s.deleteClaim()
		s.gets(uuid, "orders", warned)
	})
}

func TestClaimsWithDifferentDaysGetAWarning(t *testing.T) {
	for _, isDamaged := range []bool{true, false} {
		withOrders(t, "production", func(s *site) {
			data := s.bound
			rig.Must(t, s.try(s.request(s.newName("pvc"), "csi.storage.k8s.io/pvc/name", "log"), ""))
			s.backUp()
			if s.bound = data; isDamaged {
				s.write("work")
			} else {
				s.deleteClaim()
			}
			s.sleep(1)
			s.repositories[s.target].Rotten["work"] = true
			s.verify()
			s.loseSite()
			if s.gets("", "orders", warned, "another claim of its namespace"); isDamaged {
				wantWords(t, s.cluster.Event, "is damaged")
			}
		})
	}
}

func TestALossIsReported(t *testing.T) {
	withOrders(t, "", func(s *site) {
		s.write("work")
		s.deleteClaim()
		s.sleep(9)
		s.gets("", "orders", warned, "lacks the writes", "expired")
		s.write("more")
		s.backUp()
		s.evictClaim()
		s.gets("", "more", warned, "lacks the writes", "its pool was full")
	})
}

// trial lets another cluster restore the claim, and change it.
func (s *site) trial(installation string) *site {
	other := s.newSite(installation)
	other.bound = other.restoreAs(s.uuid(), "data").Backups[0].Restored.Name
	other.write("trial")
	other.backUp()
	return other
}

func TestATrialDoesNotReplaceProduction(t *testing.T) {
	for _, days := range []time.Duration{0, 2} {
		withOrders(t, "", func(s *site) {
			uuid, other := s.uuid(), s.trial("")
			s.sleep(days+1, other) // production's next run cancels the succession
			first := s.cluster.Name
			s.loseSite()
			s.waits(uuid, "installation "+first, "installation "+other.cluster.Name)
			s.gets(uuid, "orders", "made by installation "+first)
		})
		withOrders(t, "production", func(s *site) {
			s.sleep(days, s.trial("trial"))
			s.loseSite()
			s.gets("", "orders")
		})
	}
}

func TestANewInstallationGetsNoForeignData(t *testing.T) {
	withOrders(t, "staging", func(s *site) {
		s.newSite("").waits("another installation", "installation staging")
		production := s.newSite("production")
		production.gets("", "", warned, "installation staging")
		if strings.Contains(production.cluster.Event, s.uuid()) {
			t.Errorf("the event shows a UUID of another installation: %s", production.cluster.Event)
		}
		production.deleteClaim()
		rig.WantKind(t, production.try(production.request(s.newName("pvc")), s.uuid()), fault.Unavailable, "only an administrator")
	})
	withOrders(t, "", func(s *site) {
		production := s.newSite("")
		rig.Must(t, production.try(production.request(s.newName("pvc"), "csi.storage.k8s.io/pvc/name", "other"), ""))
		s.sleep(2, production)
		production.waits("another installation")
		s.newSite("").waits("another installation")
		wantWords(t, strings.Join(s.list("").Warnings, " "), "side by side")
	})
}

func TestBackupsFromBeforeANameStayUsable(t *testing.T) {
	withOrders(t, "", func(s *site) {
		s.installation = "production"
		s.loseSite()
		s.chooses("orders")
	})
}

func TestForgetRemovesOnlyItsOwnBackups(t *testing.T) {
	for _, names := range [][2]string{{"", ""}, {"production", "staging"}, {"", "staging"}, {"production", ""}} {
		for _, days := range []time.Duration{0, 2} {
			withOrders(t, names[0], func(s *site) {
				staging := s.trial(names[1])
				s.sleep(days, staging)
				shop := catalog.Selection{Namespace: "shop"}
				_, err := staging.forget(shop)
				rig.Must(t, err)
				left := staging.list(catalog.AllInstallations).Backups
				if len(left) != 1+int(days) || left[0].UUID != s.uuid() {
					t.Fatalf("with the names %q, these backups are left: %+v", names, left)
				}
				shop.Installation = left[0].Origin
				if r, err := staging.forget(shop); err != nil || len(r.Backups) != len(left) {
					t.Errorf("--installation removes %+v: %v", r, err)
				}
			})
		}
	}
}

func TestForgetAfterARebuildNeedsANameAndASuccession(t *testing.T) {
	for _, installation := range []string{"", "production"} {
		withOrders(t, installation, func(s *site) {
			s.loseSite()
			_, err := s.forget(theClaim)
			rig.WantKind(t, err, fault.Precondition, "--installation")
			s.getsAfterALostSite("orders")
			s.backUp()
			_, err = s.forget(catalog.Selection{Namespace: "shop"})
			if isLeft := len(s.list(catalog.AllInstallations).Backups) > 0; err != nil || isLeft != (installation == "") {
				t.Errorf("with the name %q, backups are left: %t, %v", installation, isLeft, err)
			}
		})
	}
}

func TestForgetSparesAnInstallationThatItHasNeverMet(t *testing.T) {
	withOrders(t, "", func(s *site) {
		staging := s.newSite("")
		staging.target = "attic"
		staging.gets(volume.RebindEmpty, "", warned)
		staging.backUp()
		staging.target = s.target
		_, err := staging.forget(catalog.Selection{Namespace: "shop"})
		rig.WantKind(t, err, fault.Precondition, "--installation", s.cluster.Name)
	})
}

// importTestData makes an unused copy of another claim's backup under the name of the claim.
func (s *site) importTestData() {
	own := s.bound
	rig.Must(s.t, s.try(s.request(s.newName("pvc"), "csi.storage.k8s.io/pvc/namespace", "test"), ""))
	s.write("test data")
	_, err := s.backups.BackUp(s.t.Context(), backup.Scope{Selection: catalog.Selection{Namespace: "test"}}, silent)
	rig.Must(s.t, err)
	if r := s.restoreAs("test/data", "shop/data"); len(r.Failures) > 0 {
		s.t.Fatal(r.Failures)
	}
	s.bound = own
}

func TestAnIdleClaimNeverYieldsToACopyOfAnotherClaim(t *testing.T) {
	for name, lose := range map[string]func(*site){
		"site":  (*site).loseSite,
		"trash": func(s *site) { s.deleteClaim(); s.sleep(9) },
	} {
		t.Run(name, func(t *testing.T) {
			withOrders(t, "production", func(s *site) {
				uuid := s.uuid()
				// The monthly backups show that the claim has not changed since the copy was made.
				rig.Must(t, s.Modify(s.t.Context(), s.id(), map[string]string{"backups": "last=3,monthly=6"}))
				s.sleep(45)
				s.importTestData()
				s.sleep(45)
				lose(s)
				if name == "site" {
					s.gets("", "orders", "from its backup", "an unused copy of a backup")
					return
				}
				s.waits("2 earlier volumes", "an unused copy of a backup", uuid)
				s.gets(uuid, "orders", "from its backup")
			})
		})
	}
}

func TestBackupsNeverYieldToACopyOfAnotherClaim(t *testing.T) {
	withOrders(t, "production", func(s *site) {
		uuid := s.uuid()
		s.importTestData()
		s.runSchedule(5 * time.Minute) // only the copy is due
		s.loseSite()
		if r := s.restoreAs("shop/data", ""); len(r.Backups) != 1 || r.Backups[0].UUID != uuid {
			t.Errorf("the restore has returned %+v", r)
		}
	})
}

func TestAClaimWaitsBesideACopyFromAnotherInstallation(t *testing.T) {
	withOrders(t, "", func(s *site) {
		uuid, staging := s.uuid(), s.newSite("")
		staging.gets(volume.RebindEmpty, "", warned)
		staging.write("staging")
		s.sleep(2, staging)
		s.deleteClaim()
		staging.backUp()
		s.restoreAs(staging.uuid(), "shop/data")
		s.recoverCluster()
		s.waits("2 earlier volumes", uuid)
	})
}

func TestASecondClusterOnThePoolReplacesNoVolume(t *testing.T) {
	withOrders(t, "", func(s *site) {
		uuid := s.uuid()
		s.cluster = &claims.Cluster{T: s.t, Name: "staging"}
		s.connect()
		s.gets(volume.RebindEmpty, "", warned)
		s.write("staging")
		s.runSchedule(5 * time.Minute)
		s.loseSite()
		s.waits("2 earlier volumes", uuid)
	})
}

func TestAWrittenCopyWithoutASnapshotHasAWarning(t *testing.T) {
	withOrders(t, "", func(s *site) {
		s.loseSite()
		s.WriteData(s.mustRestore(time.Time{}), volume.NFS, "repaired")
		s.recoverCluster()
		parent, err := s.Pool.Get(s.t.Context(), rig.Parent)
		rig.Must(s.t, err)
		rig.Must(s.t, s.Pool.Put(rig.Parent, "quota", fmt.Sprint(parent.Bytes("used")+1024)))
		s.gets("", "repaired", warned, "no snapshot")
	})
}

func TestAClaimWaitsBesideANewerCopyOfAnotherClaim(t *testing.T) {
	withOrders(t, "", func(s *site) {
		uuid := s.uuid()
		s.deleteClaim()
		s.importTestData()
		s.waits("2 earlier volumes", uuid)
	})
}

func TestARepeatedRestoreReplacesACopyThatWasWrittenOnTheHost(t *testing.T) {
	for range 8 { // the order of the UUIDs must not matter
		withOrders(t, "", func(s *site) {
			s.loseSite()
			s.WriteData(s.mustRestore(time.Time{}), volume.NFS, "ruined")
			s.mustRestore(time.Time{})
			s.recoverCluster()
			rig.Must(t, s.try(s.request(s.newName("pvc")), ""))
			s.wantClaim("orders", "from its backup", warned, "instead of")
		})
	}
}

func TestOnlyACopyThatWasWrittenOnTheHostGetsASnapshot(t *testing.T) {
	for text, want := range map[string]bool{"orders": false, "repaired": true} {
		withOrders(t, "", func(s *site) {
			s.loseSite()
			if name := s.mustRestore(time.Time{}); want {
				s.WriteData(name, volume.NFS, text)
			}
			s.recoverCluster()
			s.gets("", text)
			if names := strings.Join(s.Pool.Names(), " "); strings.Contains(names, "@tarn-auto.") != want {
				t.Errorf("with the text %q, the pool has %s", text, names)
			}
		})
	}
}

// The first cluster has replaced the volume, so its successor cannot be a trial.
func TestAReplacedVolumeStaysReplacedAfterTwoLosses(t *testing.T) {
	for _, installation := range []string{"", "production"} {
		withOrders(t, installation, func(s *site) {
			s.deleteClaim()
			s.gets(volume.RebindEmpty, "", warned)
			s.write("new orders")
			s.loseCluster()
			s.recoverCluster()
			s.gets("", "new orders")
			s.backUp()
			s.loseSite()
			s.getsAfterALostSite("new orders")
		})
	}
}
