package simulation

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
	"github.com/tarn-csi/tarn/pkg/protect/rebind/source"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakebackup"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

const poolBytes = 256 * rig.MiB

// host is a storage host with one pool, and its daemon.
type host struct {
	*rig.Env
	site         *site
	pool         string
	zfs          *fakebackup.ZFS
	repositories map[string]*fakebackup.Repository
	backups      *backup.Service
	source       *source.Host
	servers      []*server
	// clockOffset applies if the site has wrong clocks.
	clockOffset time.Duration
	// link is nil without replication.
	link *link
	// stop ends the daemon's background work.
	stop func()
}

func newHost(s *site, poolName string) *host {
	h := &host{site: s, pool: poolName, repositories: map[string]*fakebackup.Repository{}, stop: func() {}}
	h.clockOffset = clockOffsets[s.serial%len(clockOffsets)]
	files, disks := newServer(volume.NFS), newServer(volume.ISCSI)
	h.servers = []*server{files, disks}
	h.Env = rig.New(s.t, func(c *controller.Config) {
		c.Pools[0].Name, c.BackupTargets = poolName, targets
		c.Exporters = map[string]export.Exporter{volume.NFS: files, volume.ISCSI: disks}
	})
	h.Pool.Resize(poolBytes)
	h.zfs = fakebackup.NewZFS(h.Host)
	h.zfs.BeforeBookmark = func(string) { time.Sleep(s.bookmarkDelay) }
	for name, r := range s.world.repositories {
		h.repositories[name] = r.Connect(h.zfs)
	}
	h.connect()
	s.t.Cleanup(func() { h.stop() })
	return h
}

// clockOffsets let a later host's backups look older than those of the host that it replaces.
var clockOffsets = []time.Duration{5 * time.Hour, -3 * time.Hour, 20 * time.Minute}

// now is the clock of the backups and the schedules.
func (h *host) now() time.Time {
	if h.site.hasWrongClocks {
		return time.Now().Add(h.clockOffset)
	}
	return time.Now()
}

// restart loses all that the daemon has in memory.
func (h *host) restart() {
	h.stop()
	h.Pool.Heal()
	h.Start()
	h.connect()
}

func (h *host) connect() {
	cfg := backup.Config{Now: h.now, Log: storage.Quiet(), Volumes: h.Service, Driver: rig.Driver, HostName: h.site.name, ZFS: h.zfs, ReleaseDevice: h.zfs.ReleaseDevice}
	for _, name := range targets {
		cfg.Targets = append(cfg.Targets, &target.Target{Name: name, Repository: h.repositories[name], Installation: h.site.installation})
	}
	h.backups = backup.New(cfg)
	ctx, cancel := context.WithCancel(context.Background())
	var background sync.WaitGroup
	h.source = source.New(ctx, source.Config{Volumes: h.Service, Backups: h.backups, Replicas: h.startReplication(ctx, &background), Patience: source.DefaultPatience})
	h.stop = func() {
		cancel()
		h.source.Wait()
		background.Wait()
	}
}

func (h *host) servedPool() *pool.Pool { return h.Pools().Find(h.pool) }

// idle runs each of the daemon's loops once. Running them through the days of a story would take too long.
func (h *host) idle() {
	ctx, cancel := context.WithCancel(h.T.Context())
	var loop sync.WaitGroup
	defer loop.Wait()
	defer cancel()
	h.site.must(h.Reconcile(ctx))
	h.Scheduler().Check(ctx, h.servedPool(), h.now())
	loop.Go(func() { h.backups.Run(ctx) })
	time.Sleep(15*time.Second + 2*time.Duration(len(claimNames))*h.site.bookmarkDelay)
}

var errOutage = errors.New("the repository does not answer")

func (h *host) setOutage(err error) {
	for _, r := range h.repositories {
		r.Outage = err
	}
}

// dataset is a volume as ZFS has it.
type dataset struct {
	*record.Volume
	host      *host
	data      string
	isInTrash bool
}

func (d dataset) name() string { return d.Dataset.Name }

// datasets reads the pool and its trash without the daemon.
func (h *host) datasets() (list []dataset) {
	all, err := h.Pool.Descendants(h.T.Context(), rig.Parent)
	rig.Must(h.T, err)
	for _, d := range all {
		id, isValid := h.servedPool().VolumeOf(d.Name)
		if r, isVolume := record.Read(id, d); isValid && isVolume {
			list = append(list, dataset{r, h, h.zfs.Read(d.Name), strings.Contains(d.Name, record.TombstoneDir)})
		}
	}
	return list
}

// snapshotsOf returns the snapshots of a dataset by their short names, which a rename keeps.
func (h *host) snapshotsOf(name string) (list []string) {
	for _, full := range h.Pool.Names() {
		if short, isSnapshot := strings.CutPrefix(full, name+"@"); isSnapshot {
			list = append(list, short)
		}
	}
	return list
}
