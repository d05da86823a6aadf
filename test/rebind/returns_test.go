package rebind

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/rebind"
	"github.com/tarn-csi/tarn/pkg/protect/rebind/source"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

func (s *site) restoreClaim(incomplete bool) backup.Result {
	s.act()
	r, err := s.backups.Restore(s.t.Context(), backup.RestoreRequest{Scope: backup.Scope{Selection: theClaim, Target: s.target}, Incomplete: incomplete}, silent)
	rig.Must(s.t, err)
	return r
}

func (s *site) mustSay(words string) {
	s.t.Helper()
	err := s.try(s.request(s.newName("pvc")), "")
	if text := fmt.Sprint(err, s.cluster.Event); !strings.Contains(text, words) {
		s.t.Errorf("the claim has %q, and nothing names %q: %s", s.read(), words, text)
	}
}

func TestTheBackupOfAnUnusedCopyHidesNoMissingFiles(t *testing.T) {
	deep := volume.Missing{}
	deep.Add("/deep")
	t.Run("incomplete backup", func(t *testing.T) {
		withOrders(t, "production", func(s *site) {
			t := s.t
			s.write("newer")
			s.repositories[s.target].Unreadable = deep
			s.backups.BackUp(t.Context(), backup.Scope{}, silent)
			s.repositories[s.target].Unreadable = volume.Missing{}
			s.loseSite()
			s.restoreClaim(true)
			s.sleep(2)
			s.loseSite()
			s.mustSay("/deep")
		})
	})
	t.Run("incomplete restore", func(t *testing.T) {
		withOrders(t, "production", func(s *site) {
			t := s.t
			s.loseSite()
			s.repositories[s.target].Unwritable = deep
			copied := s.restoreClaim(false).Backups[0].Restored.Name
			uuid := s.Property(rig.Parent+"/"+copied, volume.PropUUID)
			s.repositories[s.target].Unwritable = volume.Missing{}
			s.sleep(2)
			s.loseSite()
			rig.Must(t, s.try(s.request(s.newName("pvc")), ""))
			if c := s.volumes()[0]; c.IsRestoredFrom(uuid) && !strings.Contains(s.cluster.Event, "/deep") {
				t.Errorf("the claim gets the backup of the copy that lacks /deep: %s", s.cluster.Event)
			}
		})
	})
}

// The pool returns to an older state, with its properties, as after the promotion of a standby that lags.
func TestAnOlderPoolWarnsOfNewerBackups(t *testing.T) {
	for name, wait := range map[string]func(*site){
		"at once":               func(*site) {},
		"after the first run":   func(s *site) { s.runSchedule(3 * time.Minute) },
		"after further backups": func(s *site) { s.sleep(1) },
	} {
		t.Run(name, func(t *testing.T) {
			withOrders(t, "production", func(s *site) {
				dataset := rig.Parent + "/" + s.bound
				mark := s.Property(dataset, volume.PropBackup)
				s.sleep(30)
				s.write("work")
				s.sleep(2)
				s.WriteData(s.bound, volume.NFS, "orders")
				rig.Must(s.t, s.Pool.Put(dataset, volume.PropBackup, mark))
				s.loseCluster()
				wait(s)
				s.recoverCluster()
				s.gets("", "orders", warned, "may be an older state")

				command := regexp.MustCompile(`restore (\S+) --at (\S+)`).FindStringSubmatch(s.cluster.Event)
				at, err := time.Parse(time.RFC3339, command[2])
				rig.Must(s.t, err)
				s.backUp()
				s.bound, err = s.restore(catalog.Selection{Names: command[1:2]}, at)
				if rig.Must(s.t, err); s.read() != "work" {
					s.t.Errorf("the command of the event restores %q", s.read())
				}
			})
		})
	}
}

type twoHosts struct {
	sites []*site
	uid   string
	event *string
}

func (twoHosts) Pools() []string { return []string{"0", "1"} }
func (h twoHosts) Ask(ctx context.Context, q source.Query) (source.Answer, error) {
	i := 0
	if q.Pool == "1" {
		i = 1
	}
	q.Pool = "tank"
	if q.Search == source.Backups {
		time.Sleep(time.Duration(i) * time.Second) // the fake repository is not safe for concurrent use
	}
	return h.sites[i].cluster.Host.Ask(ctx, q)
}
func (twoHosts) Recover(context.Context, source.Recovery) (string, error) { return "", nil }
func (h twoHosts) ID(context.Context) (string, error)                     { return h.sites[0].cluster.Name, nil }
func (h twoHosts) Claim(context.Context, volume.Owner) (kube.Claim, error) {
	return kube.Claim{Reference: kube.Reference{UID: h.uid}}, nil
}
func (twoHosts) PV(context.Context, string) (kube.PV, error)          { return kube.PV{}, nil }
func (twoHosts) PVNames(context.Context) (map[string][]string, error) { return nil, nil }
func (h twoHosts) RecordEvent(_ context.Context, _ kube.Claim, reason, message string) error {
	*h.event += reason + ": " + message + "\n"
	return nil
}

func TestAnEmptyHostDoesNotOverruleTheDoubtOfAnother(t *testing.T) {
	for _, emptyFirst := range []bool{false, true} {
		t.Run(fmt.Sprint("empty host first: ", emptyFirst), func(t *testing.T) {
			withOrders(t, "", func(staging *site) {
				t := staging.t
				busy, empty := staging.newSite(""), staging.newSite("")
				empty.cluster.Name = busy.cluster.Name
				rig.Must(t, busy.try(busy.request(busy.newName("pvc"), "csi.storage.k8s.io/pvc/name", "other"), ""))
				staging.sleep(30, busy)
				h := twoHosts{[]*site{busy, empty}, "99", new(string)}
				if emptyFirst {
					h.sites = []*site{empty, busy}
				}
				empty.act()
				req := empty.request("pvc-99")
				err := rebind.New(rebind.Config{Cluster: h, Hosts: h, Events: true, Log: storage.Quiet()}).Create(t.Context(), req, func(o reassign.Order, _ map[string]string) error {
					_, err := empty.cluster.Host.Create(t.Context(), req, o)
					return err
				})
				if empty.bound = req.Name; err == nil {
					t.Errorf("production's claim has staging's %q: %s", empty.read(), *h.event)
				}
			})
		})
	}
}

func TestALostSiteAYearAfterTheChoiceOfAnotherVolume(t *testing.T) {
	withOrders(t, "production", func(s *site) {
		uuid := s.uuid()
		s.deleteClaim()
		s.gets(volume.RebindEmpty, "", warned)
		s.write("mistake")
		s.backUp()
		s.deleteClaim()
		s.gets(uuid, "orders", warned)
		s.write("work")
		s.sleep(365)
		s.loseSite()
		s.gets("", "work")
	})
}

func TestADeletedNamespaceAfterATrashRestore(t *testing.T) {
	withOrders(t, "production", func(s *site) {
		name := s.bound
		s.deleteClaim()
		s.gets(volume.RebindEmpty, "", warned)
		s.deleteClaim()
		s.act()
		for _, e := range s.Trash().List(s.t.Context()).Entries {
			if e.ID == "tank/"+name {
				_, err := s.Trash().Restore(s.t.Context(), e)
				rig.Must(s.t, err)
			}
		}
		s.bound = name
		s.write("work")
		s.sleep(365)
		s.deleteClaim()
		s.gets("", "work")
	})
}

func TestADeletedNamespaceAfterADiscardedCopy(t *testing.T) {
	withOrders(t, "production", func(s *site) {
		rig.Must(s.t, s.DeleteFor(s.t.Context(), "tank/"+s.mustRestore(time.Time{}), s.cluster.Name))
		s.write("work")
		s.deleteClaim()
		rig.Must(s.t, s.try(s.request(s.newName("pvc")), ""))
	})
}

// The manual's rescue after an empty start on a surviving pool, and a lost site a year later.
func TestALostSiteAYearAfterTheRescue(t *testing.T) {
	withOrders(t, "production", func(s *site) {
		uuid := s.uuid()
		s.loseCluster()
		rig.Must(s.t, s.try(s.request(s.newName("pvc"), "rebind", "false", "keepDeleted", "7d"), ""))
		s.write("empty")
		s.backUp()
		s.deleteClaim()
		s.recoverCluster()
		s.gets(uuid, "orders")
		s.write("work")
		s.sleep(365)
		s.loseSite()
		s.gets("", "work")
	})
}

// The empty successor is retained and never mounted. The user goes back with `tarn trash restore`.
func TestANeverMountedSuccessorDoesNotBeatLaterWrites(t *testing.T) {
	withOrders(t, "production", func(s *site) {
		name := s.bound
		s.deleteClaim()
		s.gets(volume.RebindEmpty, "", warned)
		s.act()
		_, err := s.Trash().Restore(s.t.Context(), s.Trash().List(s.t.Context()).Entries[0])
		rig.Must(s.t, err)
		s.bound = name
		s.write("work")
		s.sleep(90)
		s.deleteClaim()
		if err := s.try(s.request(s.newName("pvc")), ""); err == nil && s.read() != "work" && !strings.Contains(s.cluster.Event, warned) {
			s.t.Errorf("the claim has %q: %s", s.read(), s.cluster.Event)
		}
	})
}
