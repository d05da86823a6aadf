package rebind

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakebackup"
	"github.com/tarn-csi/tarn/test/inprocess/claims"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

const day = 24 * time.Hour

var targets = []string{"offsite", "attic"}

// offsite holds what outlives a site: two repositories, and the numbers for new names.
type offsite struct {
	t            *testing.T
	repositories map[string]*fakebackup.Repository
	names        int
	// pause is the time between two actions. It must be zero outside a synctest bubble.
	pause time.Duration
}

func newOffsite(t *testing.T) *offsite {
	o := &offsite{t: t, repositories: map[string]*fakebackup.Repository{}, pause: time.Minute}
	for _, name := range targets {
		o.repositories[name] = fakebackup.NewRepository()
	}
	return o
}

func (o *offsite) newName(prefix string) string {
	o.names++
	return fmt.Sprint(prefix, "-", o.names)
}

// site is an installation with one cluster, one storage host and the claim shop/data.
type site struct {
	*offsite
	*rig.Env
	zfs     *fakebackup.ZFS
	backups *backup.Service
	cluster *claims.Cluster
	// installation is the name in the targets, and target that in the class.
	installation, target string
	// bound is the name of the claim's volume, or empty.
	bound string
}

func (o *offsite) newSite(installation string) *site {
	s := &site{offsite: o, installation: installation, target: targets[0]}
	s.loseSite()
	return s
}

// loseSite starts again with an empty pool and a new cluster.
func (s *site) loseSite() {
	s.Env = rig.New(s.t, rig.Only(volume.NFS), func(c *controller.Config) { c.BackupTargets = targets })
	s.zfs = fakebackup.NewZFS(s.Host)
	s.loseCluster()
}

func (s *site) loseCluster() {
	s.cluster, s.bound = &claims.Cluster{T: s.t, Name: s.newName("cluster")}, ""
	s.connect()
}

func (s *site) connect() {
	cfg := backup.Config{Now: time.Now, Log: storage.Quiet(), Volumes: s.Service, Driver: rig.Driver, KMS: s.Config.KMS.Names(), ZFS: s.zfs, ReleaseDevice: s.zfs.ReleaseDevice}
	for _, name := range targets {
		cfg.Targets = append(cfg.Targets, &target.Target{Name: name, Repository: s.repositories[name], Installation: s.installation})
	}
	s.backups = backup.New(cfg)
	s.cluster.Connect(s.Env, s.backups, time.Minute)
}

// act lets some time pass, and gives the repositories to this site.
func (s *site) act() {
	time.Sleep(s.pause)
	for _, r := range s.repositories {
		r.ZFS = s.zfs
	}
	rig.Must(s.t, s.Reconcile(s.t.Context()))
}

func silent(admin.Progress) {}

var theClaim = catalog.Selection{Names: []string{"shop/data"}}

func (s *site) request(name string, pairs ...string) provision.CreateRequest {
	return rig.Sized(claims.Request(name, volume.NFS, append([]string{"backup", s.target, "backups", "last=3,daily=3"}, pairs...)...), 2*rig.MiB, 0)
}

func (s *site) try(req provision.CreateRequest, annotation string) error {
	s.act()
	s.cluster.Annotation = annotation
	_, err := s.cluster.Try(req)
	if err == nil {
		s.bound = req.Name
	}
	return err
}

func (s *site) id() string { return "tank/" + s.bound }

func (s *site) uuid() string { return s.Property(rig.Parent+"/"+s.bound, volume.PropUUID) }

func (s *site) read() string { return s.zfs.Read(rig.Parent + "/" + s.bound) }

// write runs a pod that replaces the claim's text, or only mounts the volume for "".
func (s *site) write(text string) {
	s.act()
	req := rig.To(volume.Volume{ID: s.id()}, rig.NodeA)
	req.Cluster, req.Claim = s.cluster.Name, "shop/data"
	s.MustPublish(req)
	if text != "" {
		s.WriteData(s.bound, volume.NFS, text)
	}
	rig.Must(s.t, s.Unpublish(s.t.Context(), s.id(), rig.NodeA))
}

func (s *site) backUp() {
	s.act()
	if len(s.Pools().Find("tank").Protected()) == 0 {
		return
	}
	if r, err := s.backups.BackUp(s.t.Context(), backup.Scope{}, silent); err != nil || len(r.Failures) > 0 {
		s.t.Fatalf("the backup failed: %v %q", err, r.Failures)
	}
}

func (s *site) deleteClaim() {
	s.act()
	rig.Must(s.t, s.DeleteFor(s.t.Context(), s.id(), s.cluster.Name))
	s.bound = ""
}

// volumes lists the pool and its trash.
func (s *site) volumes() []reassign.Candidate {
	list, err := s.Registry().List(s.t.Context(), "tank")
	rig.Must(s.t, err)
	return list
}

// restore copies the last backup up to a time for the claim, and returns the new volume's name.
func (s *site) restore(selection catalog.Selection, at time.Time) (string, error) {
	s.act()
	req := backup.RestoreRequest{Scope: backup.Scope{Selection: selection, Target: s.target}, At: at}
	req.As = "data"
	r, err := s.backups.Restore(s.t.Context(), req, silent)
	if err != nil || len(r.Failures) > 0 {
		return "", fmt.Errorf("the restore failed: %v %q", err, r.Failures)
	}
	return r.Backups[0].Restored.Name, nil
}

// restoreAs restores the last backup of a claim, with its former ID if as is empty.
func (s *site) restoreAs(claim, as string) backup.Result {
	s.t.Helper()
	s.act()
	req := backup.RestoreRequest{Scope: backup.Scope{Selection: catalog.Selection{Names: []string{claim}}, Target: s.target}}
	req.As = as
	r, err := s.backups.Restore(s.t.Context(), req, silent)
	rig.Must(s.t, err)
	return r
}

// forget confirms what the command lists.
func (s *site) forget(selection catalog.Selection) (backup.Result, error) {
	s.act()
	req := backup.ForgetRequest{Scope: backup.Scope{Selection: selection, Target: s.target}}
	plan, err := s.backups.Forget(s.t.Context(), req, silent)
	if err != nil {
		return plan, err
	}
	for _, b := range plan.Backups {
		req.Confirmed = append(req.Confirmed, b.ID)
	}
	req.Apply = true
	return s.backups.Forget(s.t.Context(), req, silent)
}

// evictClaim deletes the claim, and then leaves the pool without space for a while.
func (s *site) evictClaim() {
	rig.Must(s.t, s.Pool.Write(rig.Parent+"/"+s.bound, rig.MiB))
	s.deleteClaim()
	s.act()
	for range s.volumes() { // the oldest volumes go first
		parent, err := s.Pool.Get(s.t.Context(), rig.Parent)
		rig.Must(s.t, err)
		rig.Must(s.t, s.Pool.Put(rig.Parent, "quota", fmt.Sprint(parent.Bytes("used"))))
		rig.Must(s.t, s.Trash().CheckHeadroom(s.t.Context(), s.Pools().Find("tank")))
	}
	rig.Must(s.t, s.Pool.Put(rig.Parent, "quota", "none"))
}

// recoverCluster runs `tarn recover` for all earlier clusters.
func (s *site) recoverCluster() {
	s.act()
	for _, c := range s.volumes() {
		if c.Assignment.Cluster != s.cluster.Name {
			_, err := s.Registry().Recover(s.t.Context(), c, s.cluster.Name)
			rig.Must(s.t, err)
		}
	}
}

func (s *site) list(installation string) backup.Result {
	r, err := s.backups.List(s.t.Context(), backup.Scope{Selection: catalog.Selection{Installation: installation}, Target: s.target}, silent)
	rig.Must(s.t, err)
	return r
}

func (s *site) verify() {
	_, err := s.backups.Verify(s.t.Context(), backup.VerifyRequest{Scope: backup.Scope{Target: s.target}}, silent)
	rig.Must(s.t, err)
}

// runSchedule runs the schedule of backups for a while, as a real host always does.
func (s *site) runSchedule(duration time.Duration) {
	s.act() // it changes the repositories, so it must not run beside the schedule
	ctx, stop := context.WithCancel(s.t.Context())
	var schedule sync.WaitGroup
	schedule.Go(func() { s.backups.Run(ctx) })
	defer schedule.Wait()
	defer stop()
	time.Sleep(duration)
}
