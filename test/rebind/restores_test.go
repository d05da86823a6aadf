package rebind

import (
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restore"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// These tests mix the command for restores with rebinds.

func TestACopyWithTheFormerIDYieldsToTheTrash(t *testing.T) {
	withOrders(t, "", func(s *site) {
		uuid := s.uuid()
		s.write("newer")
		s.deleteClaim()
		r := s.restoreAs("shop/data", "")
		wantWords(t, strings.Join(r.Warnings, ""), uuid+" in the trash")
		s.gets("", "newer", "from the trash", "an unused copy of a backup")

		s.deleteClaim()
		for _, c := range s.volumes() {
			if c.UUID != uuid {
				s.gets(c.UUID, "orders", "from its backup")
				return
			}
		}
		t.Error("the copy is gone")
	})
}

func TestACopyOfAPredecessorYieldsItsIDToTheTrash(t *testing.T) {
	withOrders(t, "", func(s *site) {
		first := s.uuid()
		s.losePool()
		s.restoreAs("shop/data", "")
		s.write("work")
		s.deleteClaim()
		s.restoreAs(first, "")
		s.gets("", "work", "from the trash", warned)
	})
}

func TestARenameOfACopyCanBeInterrupted(t *testing.T) {
	for commands, isDone := 0, false; !isDone; commands++ {
		withOrders(t, "", func(s *site) {
			s.write("newer")
			s.deleteClaim()
			s.restoreAs("shop/data", "")
			req := s.request(s.newName("pvc"))
			s.act()
			s.Pool.CutAfter(commands, errInjected)
			_, err := s.cluster.Try(req)
			isDone = err == nil || commands > 100
			s.Pool.Heal()
			s.Start()
			s.connect()
			if err := s.try(req, ""); err != nil || s.read() != "newer" || len(s.volumes()) != 2 {
				t.Errorf("after %d commands, the claim has %q and the volumes %v: %v", commands, s.read(), s.volumes(), err)
			}
		})
	}
}

// losePool keeps the cluster and its claim.
func (s *site) losePool() {
	cluster, bound := s.cluster.Name, s.bound
	s.loseSite()
	s.cluster.Name, s.bound = cluster, bound
}

// A further backup would take the day's place in the retention.
func TestARebindExpiresNoBackup(t *testing.T) {
	withOrders(t, "", func(s *site) {
		s.deleteClaim()
		s.gets("", "orders")
		s.write("wiped")
		s.runSchedule(10 * time.Minute)
		if list := s.list("").Backups; len(list) != 1 {
			t.Errorf("the backups are %v", list)
		}
	})
}

func TestACopyThatWasBoundByHandReturnsFromThePool(t *testing.T) {
	withOrders(t, "", func(s *site) {
		name := s.mustRestore(time.Time{})
		s.deleteClaim()
		s.bound = name
		s.write("work")
		s.sleep(90)
		s.gets("", "work", "from the pool")
	})
}

// withInheritedKey loses a site whose volume had the key of its parent. The new pool has no encryption.
// The socket of the KMS would keep the clock of a synctest bubble from advancing.
func withInheritedKey(t *testing.T, test func(*site)) {
	o := newOffsite(t)
	o.pause = 0
	s := o.newSite("production")
	rig.Must(t, s.Pool.Encrypt(rig.Parent))
	s.gets("", "")
	s.write("orders")
	s.backUp()
	s.loseSite()
	s.AddKMS("vault")
	s.Start()
	s.connect()
	test(s)
}

func TestAnInheritedKeyCountsAsEncryption(t *testing.T) {
	withInheritedKey(t, func(s *site) {
		err := s.try(s.request(s.newName("pvc"), "encryption", "off"), "")
		if err == nil || !strings.Contains(err.Error(), "is encrypted") || len(s.volumes()) > 0 {
			t.Fatalf("a class without encryption gets the error %v and the volumes %v", err, s.volumes())
		}
		rig.Must(t, s.try(s.request(s.newName("pvc"), "encryption", "on"), ""))
		s.wantClaim("orders")
	})
}

func TestARepeatedRestoreHasTheRequestedEncryption(t *testing.T) {
	withInheritedKey(t, func(s *site) {
		for _, isPlain := range []bool{false, true, false} {
			s.act()
			req := backup.RestoreRequest{Scope: backup.Scope{Selection: theClaim, Target: s.target}, Options: restore.Options{As: "data", Plaintext: isPlain}}
			r, err := s.backups.Restore(s.t.Context(), req, silent)
			if err != nil || len(r.Failures) > 0 {
				t.Fatalf("the restore failed: %v %q", err, r.Failures)
			}
			d, err := s.Pool.Get(s.t.Context(), rig.Parent+"/"+r.Backups[0].Restored.Name)
			if rig.Must(t, err); (d.EncryptionRoot() == "") != isPlain {
				t.Errorf("with plaintext=%t, the copy has the key of %q", isPlain, d.EncryptionRoot())
			}
		}
		if list := s.volumes(); len(list) != 2 {
			t.Errorf("the restores have made %d copies", len(list))
		}
	})
}

func TestTheBackupOfAnUnusedCopyIsAsOldAsItsData(t *testing.T) {
	for _, as := range []string{"data", ""} {
		withOrders(t, "production", func(s *site) {
			s.write("newer")
			s.deleteClaim()
			s.bound = s.restoreAs("shop/data", "").Backups[0].Restored.Name
			if s.runSchedule(5 * time.Minute); as == "" {
				s.deleteClaim()
			}
			if r := s.restoreAs("shop/data", as); !strings.Contains(strings.Join(r.Warnings, " "), "in the trash") {
				s.t.Errorf("the second restore has the warnings %q", r.Warnings)
			}
			if rig.Must(s.t, s.try(s.request(s.newName("pvc")), "")); s.read() != "newer" {
				s.t.Errorf("the claim has %q", s.read())
			}
		})
	}
}
