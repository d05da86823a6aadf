package rebind

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakebackup"
	"github.com/tarn-csi/tarn/test/inprocess/claims"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

func (s *site) free() int64 {
	n, err := s.Pool.Available(s.t.Context(), rig.Parent)
	rig.Must(s.t, err)
	return n
}

// leave fills the pool through a neighbour.
func (s *site) leave(bytes int64) {
	s.MustCreate(rig.Sized(rig.Request("neighbour", volume.NFS), 10*rig.GiB, 0))
	rig.Must(s.t, s.Pool.Write(rig.Parent+"/neighbour", s.free()-bytes))
}

func (s *site) thick(claim string, bytes int64) provision.CreateRequest {
	return rig.Sized(s.request(s.newName("pvc"), "thin", "false", "csi.storage.k8s.io/pvc/name", claim), bytes, 0)
}

func (s *site) savepoints() int {
	return strings.Count(strings.Join(s.Pool.Names(), " "), "@tarn-auto.")
}

func (s *site) checkHeadroom() {
	rig.Must(s.t, s.Trash().CheckHeadroom(s.t.Context(), s.Pools().Find("tank")))
}

// hookedZFS gives restored filesystems a size, because the fake repository only has a short text.
type hookedZFS struct {
	*fakebackup.ZFS
	s          *site
	size       int64
	onBookmark func()
}

func (z *hookedZFS) Sync(ctx context.Context, name string) error {
	if strings.Contains(name, "/.incoming/") {
		text := z.Read(name)
		rig.Must(z.s.t, z.s.Pool.Write(name, z.size))
		z.s.WriteData(strings.TrimPrefix(name, rig.Parent+"/"), volume.NFS, text)
	}
	return z.ZFS.Sync(ctx, name)
}

func (z *hookedZFS) Bookmark(ctx context.Context, snapshot, name string) error {
	if z.onBookmark != nil {
		z.onBookmark()
	}
	return z.ZFS.Bookmark(ctx, snapshot, name)
}

func (s *site) hook(z *hookedZFS) {
	cfg := backup.Config{Now: time.Now, Log: storage.Quiet(), Volumes: s.Service, Driver: rig.Driver, KMS: s.Config.KMS.Names(), ZFS: z, ReleaseDevice: s.zfs.ReleaseDevice}
	for _, name := range targets {
		cfg.Targets = append(cfg.Targets, &target.Target{Name: name, Repository: s.repositories[name], Installation: s.installation})
	}
	s.backups = backup.New(cfg)
	s.cluster.Connect(s.Env, s.backups, time.Minute)
}

type slowSnapshots struct{ storage.ZFS }

func (z slowSnapshots) Snapshot(ctx context.Context, spec zfs.SnapshotSpec) error {
	time.Sleep(200 * time.Millisecond) // the command waits for a transaction group
	return z.ZFS.Snapshot(ctx, spec)
}

func TestAThickCopyWithoutABookmarkCountsAsWritten(t *testing.T) {
	for name, free := range map[string]int64{"control": 600, "tight": 250} {
		for _, next := range []string{"restore", "rebind"} {
			t.Run(name+"/"+next, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := newOffsite(t).newSite("")
					rig.Must(t, s.try(s.thick("data", 100*rig.MiB), ""))
					s.write("orders")
					s.backUp()
					s.loseSite()
					s.Pool.Resize(1000 * rig.MiB)
					s.leave(free * rig.MiB)
					s.hook(&hookedZFS{ZFS: s.zfs, size: 90 * rig.MiB, s: s})
					first := s.mustRestore(time.Time{})
					s.WriteData(first, volume.NFS, "changed on the host")
					if next == "rebind" {
						s.recoverCluster()
						rig.Must(t, s.try(s.thick("data", 100*rig.MiB), ""))
						if s.savepoints() == 0 && !strings.Contains(s.cluster.Event, "no snapshot") {
							t.Errorf("text %q has no snapshot and no warning: %s", s.read(), s.cluster.Event)
						}
						return
					}
					r := s.restoreAs("shop/data", "data")
					if name == "tight" && len(r.Backups) == 0 && strings.Contains(strings.Join(r.Failures, " "), "can spare only") {
						return
					}
					if s.bound = r.Backups[0].Restored.Name; s.read() != "orders" {
						t.Errorf("free %dMi: the second restore has %q, warnings %q, failures %q", s.free()/rig.MiB, s.read(), r.Warnings, r.Failures)
					}
				})
			})
		}
	}
}

func TestTheBookmarkOfARestoreEvictsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newOffsite(t).newSite("")
		rig.Must(t, s.try(s.thick("data", 100*rig.MiB), ""))
		s.write("orders")
		s.backUp()
		s.Pool.Resize(1000 * rig.MiB)
		rig.Must(t, s.try(rig.Sized(s.request(s.newName("pvc"), "rebind", "false", "keepDeleted", "7d", "csi.storage.k8s.io/pvc/name", "other"), rig.GiB, 0), ""))
		rig.Must(t, s.Pool.Write(rig.Parent+"/"+s.bound, 50*rig.MiB))
		s.deleteClaim()
		s.leave(260 * rig.MiB)
		s.hook(&hookedZFS{ZFS: s.zfs, size: 75 * rig.MiB, s: s, onBookmark: s.checkHeadroom})
		r := s.restoreAs("shop/data", "trial")
		if st := s.Trash().State(s.Pools().Find("tank")); st.Evicted > 0 {
			t.Errorf("the restore (%q) has evicted %d, and %dMi are free", r.Failures, st.Evicted, s.free()/rig.MiB)
		}
	})
}

func TestAReservationSparesTheSnapshotOfARebind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newOffsite(t).newSite("")
		s.Pool.Resize(1000 * rig.MiB)
		db := func() provision.CreateRequest {
			return rig.Sized(s.request(s.newName("pvc"), "backup", "none"), 100*rig.MiB, 0)
		}
		rig.Must(t, s.try(db(), ""))
		rig.Must(t, s.Pool.Write(rig.Parent+"/"+s.bound, 50*rig.MiB))
		s.deleteClaim()
		rig.Must(t, s.try(s.thick("log", 200*rig.MiB), ""))
		s.deleteClaim()
		rig.Must(t, s.try(db(), ""))
		rig.Must(t, s.Pool.Erase(rig.Parent+"/"+s.bound)) // an operator wipes the volume
		s.leave(205 * rig.MiB)
		s.act()
		before := s.savepoints()
		rig.Must(t, s.try(s.thick("log", 200*rig.MiB), ""))
		s.checkHeadroom()
		if s.savepoints() < before {
			t.Errorf("the snapshots of rebinds: %d before, %d after", before, s.savepoints())
		}
	})
}

func TestABackupSparesTheSnapshotOfARebind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newOffsite(t).newSite("")
		s.Pool.Resize(1000 * rig.MiB)
		db := func() provision.CreateRequest {
			return rig.Sized(s.request(s.newName("pvc"), "backup", "none"), 100*rig.MiB, 0)
		}
		rig.Must(t, s.try(db(), ""))
		rig.Must(t, s.Pool.Write(rig.Parent+"/"+s.bound, 50*rig.MiB))
		s.deleteClaim()
		rig.Must(t, s.try(db(), ""))
		rig.Must(t, s.Pool.Erase(rig.Parent+"/"+s.bound))
		rig.Must(t, s.try(s.thick("log", 20*rig.MiB), ""))
		rig.Must(t, s.Pool.Write(rig.Parent+"/"+s.bound, 5*rig.MiB/2))
		s.leave(12 * rig.MiB)
		s.act()
		s.checkHeadroom()
		before := s.savepoints()
		s.repositories[s.target].During("read", func(context.Context) error { s.checkHeadroom(); return nil })
		r, err := s.backups.BackUp(t.Context(), backup.Scope{}, silent)
		if err != nil || !strings.Contains(strings.Join(r.Failures, " "), "no room") {
			t.Errorf("the backup has the failures %q and %v", r.Failures, err)
		}
		if s.savepoints() < before {
			t.Errorf("the snapshots of rebinds: %d before, %d after", before, s.savepoints())
		}
	})
}

func TestSimultaneousRebindsShareTheFreeSpace(t *testing.T) {
	for _, mode := range []string{"control", "parallel"} {
		t.Run(mode, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newOffsite(t).newSite("")
				s.Pool.Resize(1000 * rig.MiB)
				names := []string{"db-0", "db-1", "db-2"}
				for _, name := range names {
					rig.Must(t, s.try(s.thick(name, 100*rig.MiB), ""))
					rig.Must(t, s.Pool.Write(rig.Parent+"/"+s.bound, 80*rig.MiB))
				}
				rig.Must(t, s.try(rig.Sized(s.request(s.newName("pvc"), "rebind", "false", "keepDeleted", "7d", "csi.storage.k8s.io/pvc/name", "other"), rig.GiB, 0), ""))
				rig.Must(t, s.Pool.Write(rig.Parent+"/"+s.bound, 100*rig.MiB))
				s.deleteClaim()
				s.leave(243 * rig.MiB)
				s.Config.ZFS = slowSnapshots{s.Config.ZFS.(storage.ZFS)}
				s.Start()
				s.connect()
				s.act()
				var all sync.WaitGroup
				for _, name := range names {
					c, req := &claims.Cluster{T: t, Name: s.cluster.Name, Host: s.cluster.Host}, s.thick(name, 100*rig.MiB)
					all.Go(func() {
						if _, err := c.Try(req); err != nil {
							t.Error(name, err)
						}
					})
					if mode == "control" {
						all.Wait()
					}
				}
				all.Wait()
				free := s.free()
				err := s.Pool.Write(rig.Parent+"/neighbour", 5*rig.MiB)
				s.checkHeadroom()
				if st := s.Trash().State(s.Pools().Find("tank")); free < 100*rig.MiB || st.Evicted > 0 {
					t.Errorf("%dMi were free; a neighbour's write of 5Mi: %v; evicted: %d; snapshots: %d", free/rig.MiB, err, st.Evicted, s.savepoints())
				}
			})
		})
	}
}

func TestARestoreSparesTheNewerDataOfItsClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newOffsite(t).newSite("")
		s.Pool.Resize(1000 * rig.MiB)
		rig.Must(t, s.try(rig.Sized(s.request(s.newName("pvc"), "rebind", "false", "keepDeleted", "7d", "thin", "false"), 200*rig.MiB, 0), ""))
		rig.Must(t, s.Pool.Write(rig.Parent+"/"+s.bound, 190*rig.MiB))
		s.write("orders")
		s.backUp()
		s.write("newer")
		s.deleteClaim()
		s.leave(150 * rig.MiB)
		s.act()
		s.checkHeadroom()
		req := backup.RestoreRequest{Scope: backup.Scope{Selection: theClaim, Target: s.target}, DryRun: true}
		r, err := s.backups.Restore(t.Context(), req, silent)
		rig.Must(t, err)
		for _, r := range []backup.Result{r, s.restoreAs("shop/data", "")} {
			if !strings.Contains(strings.Join(r.Warnings, " "), "tarn trash restore") {
				t.Errorf("the warnings are %q", r.Warnings)
			}
		}
		if s.checkHeadroom(); s.Trash().State(s.Pools().Find("tank")).Evicted > 0 {
			t.Error("the restore has evicted the newer data")
		}
	})
}
