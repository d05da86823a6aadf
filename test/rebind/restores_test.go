package rebind

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/backup"
	"github.com/tarn-csi/tarn/pkg/backup/restore"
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

func TestABackupSoonHasTheIDFromARebind(t *testing.T) {
	withOrders(t, "", func(s *site) {
		ctx, stop := context.WithCancel(s.t.Context())
		var schedule sync.WaitGroup
		schedule.Go(func() { s.backups.Run(ctx) })
		s.deleteClaim()
		s.gets("", "orders")
		for range 10 {
			s.act()
		}
		stop()
		schedule.Wait()

		id, count := s.id(), len(s.list("").Backups)
		s.loseSite()
		if got := s.restoreAs("shop/data", "").Backups[0].Restored.ID; got != id || count != 2 {
			t.Errorf("the last of %d backups is restored as %s, but the PersistentVolume has %s", count, got, id)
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
	s := o.newSite("")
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
