package rebind

import (
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// restoreAll follows "Restore volumes by hand", and binds the volume by hand.
func (s *site) restoreAll(installation string) {
	s.t.Helper()
	s.act()
	r, err := s.backups.Restore(s.t.Context(), backup.RestoreRequest{Scope: backup.Scope{Selection: catalog.Selection{Installation: installation}, Target: s.target}}, silent)
	if err != nil || len(r.Failures) > 0 {
		s.t.Fatalf("restore --all: %v %q", err, r.Failures)
	}
	s.bound = r.Backups[0].Restored.Name
}

// as040 removes from all receipts what version 0.4.0 does not write.
func (o *offsite) as040() {
	for _, r := range o.repositories {
		for _, id := range r.Tagged(catalog.ReceiptTag) {
			stored := r.Stored[id]
			receipt, err := catalog.Decode([]byte(stored.Content))
			rig.Must(o.t, err)
			receipt.Choices, receipt.Rivalries = nil, nil
			for i := range receipt.Backups {
				receipt.Backups[i].Additions = catalog.Additions{}
			}
			content, err := json.Marshal(receipt)
			rig.Must(o.t, err)
			stored.Content, stored.Size = string(content), len(content)
			r.Stored[id] = stored
		}
	}
}

func (s *site) countOf(uuid string) (n int) {
	for _, b := range s.list(catalog.AllInstallations).Backups {
		if b.UUID == uuid {
			n++
		}
	}
	return n
}

func (s *site) mustSpare(uuid string) {
	s.t.Helper()
	before := s.countOf(uuid)
	r, err := s.forget(catalog.Selection{Namespace: "shop"})
	if after := s.countOf(uuid); after != before {
		s.t.Errorf("forget has left %d of production's %d backups: %v, warnings %q", after, before, err, r.Warnings)
	}
}

// getsOrWaits accepts the text, or a wait.
func (s *site) getsOrWaits(text string) {
	s.t.Helper()
	if err := s.try(s.request(s.newName("pvc")), ""); err != nil {
		s.t.Logf("waits: %v", err)
	} else if s.read() != text {
		s.t.Errorf("the claim has %q, want %q; events: %q", s.read(), text, s.cluster.Event)
	}
}

func (s *site) otherClaim() {
	bound := s.bound
	rig.Must(s.t, s.try(s.request(s.newName("pvc"), "csi.storage.k8s.io/pvc/name", s.newName("other")), ""))
	s.bound = bound
}

func eachName(t *testing.T, test func(*site), names ...string) {
	for _, name := range names {
		t.Run("name="+name, func(t *testing.T) { withOrders(t, name, test) })
	}
}

func TestASpareHostDoesNotBeatTheTrash(t *testing.T) {
	eachName(t, func(s *site) {
		s.write("work")
		s.deleteClaim()
		spare := s.newSite("")
		spare.restoreAll(s.installation)
		spare.write("trial")
		spare.backUp()
		s.getsOrWaits("work")
	}, "", "production")
}

func TestADrillDoesNotBlockProduction(t *testing.T) {
	eachName(t, func(s *site) {
		spare := s.newSite("")
		spare.restoreAll(s.installation)
		spare.write("trial")
		spare.backUp()
		s.write("work")
		s.sleep(30)
		if _, err := s.restore(theClaim, time.Time{}); err != nil {
			s.t.Error(err)
		}
		s.deleteClaim()
		s.gets("", "work", "an unused copy")
	}, "", "production")
}

// seeded040 returns a staging that version 0.4.0 has filled with `tarn backup restore --all`.
func (s *site) seeded040() *site {
	staging := s.newSite("")
	staging.restoreAll("")
	staging.write("trial")
	staging.otherClaim()
	s.write("work")
	s.sleep(2, staging)
	s.as040()
	s.connect()
	staging.connect()
	return staging
}

func TestAStagingFromAnOlderRestoreIsAnotherInstallation(t *testing.T) {
	t.Run("forget", func(t *testing.T) {
		withOrders(t, "", func(s *site) {
			staging := s.seeded040()
			s.sleep(1, staging)
			staging.mustSpare(s.uuid())
		})
	})
	t.Run("forget with a name", func(t *testing.T) {
		withOrders(t, "", func(s *site) {
			staging := s.seeded040()
			staging.installation = "staging"
			staging.connect()
			s.sleep(1, staging)
			staging.mustSpare(s.uuid())
		})
	})
	t.Run("both named, deleted claim", func(t *testing.T) {
		withOrders(t, "", func(s *site) {
			staging, uuid := s.seeded040(), s.uuid()
			s.otherClaim()
			s.deleteClaim()
			staging.installation, s.installation = "staging", "production"
			staging.connect()
			s.connect()
			s.sleep(1, staging)
			staging.mustSpare(uuid)
		})
	})
	t.Run("rebuild", func(t *testing.T) {
		withOrders(t, "", func(s *site) {
			staging := s.seeded040()
			staging.installation = "staging"
			staging.connect()
			s.sleep(1, staging)
			s.installation = "production"
			s.loseSite()
			s.getsOrWaits("work")
		})
	})
}

func TestANewTrialDoesNotForgetProduction(t *testing.T) {
	for _, name := range []string{"", "staging"} {
		t.Run("name="+name, func(t *testing.T) {
			withOrders(t, "", func(s *site) {
				s.sleep(2)
				trial := s.newSite(name)
				trial.chooses("orders")
				trial.write("trial")
				trial.mustSpare(s.uuid())
			})
		})
	}
}

func TestANewStagingSparesTheAncestorOfANamedProduction(t *testing.T) {
	for name, test := range map[string]func(*site, string){
		"claim":  func(staging *site, _ string) { staging.getsOrWaits("") },
		"forget": (*site).mustSpare,
	} {
		t.Run(name, func(t *testing.T) {
			withOrders(t, "", func(s *site) {
				first := s.uuid()
				s.installation = "production"
				s.loseSite()
				s.chooses("orders")
				s.write("work")
				s.sleep(30)
				test(s.newSite("staging"), first)
			})
		})
	}
}

func TestAHostWithoutAClusterIsAnotherInstallation(t *testing.T) {
	for _, name := range []string{"", "staging"} {
		t.Run("name="+name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newOffsite(t).newSite("")
				s.gets("", "")
				rig.Must(t, s.Pool.Inherit(t.Context(), rig.Parent+"/"+s.bound, volume.PropCluster)) // a volume from before 0.4.0
				s.write("orders")
				staging := s.newSite(name)
				staging.otherClaim()
				s.sleep(2, staging)
				s.sleep(30, staging)
				staging.getsOrWaits("")
				staging.backUp()
				time.Sleep(day) // production's next upload is still running
				staging.mustSpare(s.uuid())
			})
		})
	}
}

func TestADrillWithTheSameNameIsAnotherInstallation(t *testing.T) {
	t.Run("forget", func(t *testing.T) {
		withOrders(t, "production", func(s *site) {
			drill := s.trial("production")
			s.sleep(2, drill)
			drill.mustSpare(s.uuid())
		})
	})
	t.Run("loss", func(t *testing.T) {
		withOrders(t, "production", func(s *site) {
			s.trial("production")
			s.backUp() // it cancels the succession
			s.loseSite()
			s.getsOrWaits("orders")
		})
	})
}

func TestANewNameStartsNoWaitingClaimEmpty(t *testing.T) {
	withOrders(t, "", func(s *site) {
		next := s.newSite("")
		next.otherClaim()
		next.backUp()
		s.write("work")
		s.backUp() // the last backup before the move
		next.backUp()
		next.waits("set installation")
		next.installation = "production"
		next.connect()
		next.getsOrWaits("work")
	})
}
