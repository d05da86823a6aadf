// Package fitness reports whether a host could serve its highly available pool, and which risks it has.
// It covers the parts that neither Pacemaker nor DRBD checks: ZFS, the keys, the disks' caches and Tarn's files.
package fitness

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
	"github.com/tarn-csi/tarn/pkg/protect/ha/drbd"
	"github.com/tarn-csi/tarn/pkg/protect/ha/verify"
	"github.com/tarn-csi/tarn/pkg/status"
)

const (
	diskInterval   = 10 * time.Second
	recordInterval = time.Minute
	surveyInterval = 30 * time.Second
)

// Watcher runs in the daemon. It reads the disks, the pool and Pacemaker in the background, so that no reader waits.
type Watcher struct {
	Host string
	Root fs.FS
	// Cluster is lastgood.Files.Cluster.
	Cluster func() (*ha.Cluster, error)
	// Config is the configuration of the daemon.
	Config config.Config
	// UsesLastGood is true if the daemon could not start with its configuration file.
	UsesLastGood bool
	KMS          func() []kms.Status
	LookPath     func(tool string) (string, error)
	CheckCache   func(disk string) error
	SectorBytes  func(disk string) (int, error)
	LastVerified func(ctx context.Context, pool string) (verify.Record, error)
	// Survey is Surveyor.Read.
	Survey func(context.Context, *ha.Cluster) *status.Cluster
	// BackupObstacle is check.Backup.Obstacle. Its result is only a warning, because volumes work without backups.
	BackupObstacle func(context.Context) string
	BackupTargets  []string

	surveyed  atomic.Pointer[status.Cluster]
	mu        sync.Mutex
	caches    []error
	sectors   []int
	record    verify.Record
	recordErr error
	noBackups string
}

// Start refreshes the results until ctx ends. A hung disk can block that work, so nothing waits for it.
func (w *Watcher) Start(ctx context.Context) {
	every := func(interval time.Duration, refresh func(*ha.Cluster)) {
		op.Every(ctx, interval, func() bool {
			if c, _ := w.Cluster(); c != nil { // State reports the error
				refresh(c)
			}
			return true
		})
	}
	go every(diskInterval, w.readDisks)
	go every(recordInterval, func(c *ha.Cluster) { w.readRecord(ctx, c) })
	go every(surveyInterval, func(c *ha.Cluster) { w.surveyed.Store(w.Survey(ctx, c)) })
	if len(w.BackupTargets) > 0 {
		go every(recordInterval, func(*ha.Cluster) { w.checkBackups(ctx) })
	}
}

func (w *Watcher) checkBackups(ctx context.Context) {
	obstacle := w.BackupObstacle(ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.noBackups = obstacle
}

func (w *Watcher) readDisks(c *ha.Cluster) {
	self, _, _ := c.Pair(w.Host) // State reports the error
	caches, sectors := VolatileCaches(self, w.CheckCache), make([]int, len(self.Disks))
	for i, disk := range self.Disks {
		sectors[i], _ = w.SectorBytes(disk) // DRBD reports a missing disk
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.caches, w.sectors = caches, sectors
}

func (w *Watcher) readRecord(ctx context.Context, c *ha.Cluster) {
	ctx, cancel := context.WithTimeout(ctx, recordInterval)
	defer cancel()
	var record verify.Record
	var err error
	if ha.HasPool(w.Root, c.Pool) {
		record, err = w.LastVerified(ctx, c.Pool)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.recordErr = err; err == nil {
		w.record = record
	}
}

// State returns the last known state of this host and its cluster.
func (w *Watcher) State() status.Failover {
	c, typo := w.Cluster()
	if c == nil {
		return status.Failover{Err: errors.Join(errors.New("cannot read "+ha.File), typo)}
	}
	s, err := c.State(w.Root, w.Host)
	s.Err, s.Upkeep, s.Cluster = err, w.upkeep(c, typo), w.surveyed.Load()
	return s
}

func (w *Watcher) upkeep(c *ha.Cluster, typo error) (u status.Upkeep) {
	w.mu.Lock()
	defer w.mu.Unlock()
	warn := func(applies bool, format string, args ...any) {
		if applies {
			u.OtherRisks = append(u.OtherRisks, fmt.Sprintf(format, args...))
		}
	}
	if u.VolatileCaches = len(w.caches); u.VolatileCaches > 0 {
		u.CacheRisk = fmt.Sprintf("%v: %s", w.caches[0], CacheAdvice)
	}
	if ha.HasPool(w.Root, c.Pool) {
		if u.Verified = w.record.Time; w.record.Result == verify.ActiveDamaged || w.record.Result == verify.StandbyDamaged {
			u.Damage = fmt.Sprintf("a copy of pool %s is damaged: run `tarn ha verify` on %s for the steps", c.Pool, w.Host)
		}
		warn(w.record.Result == verify.Repaired, "the last verification of pool %s has repaired a copy: check the disks, and repeat `tarn ha verify`", c.Pool)
		warn(w.recordErr != nil, "cannot read the last verification: %v", w.recordErr)
	}
	warn(w.noBackups != "", "%s cannot make backups: %s", w.Host, w.noBackups)
	warn(typo != nil, "%s uses its last working description of the cluster: %v", w.Host, typo)
	difference := c.CheckListed(w.Config)
	warn(difference != nil, "%s does not follow the list of hosts: %v", w.Host, difference)
	warn(w.UsesLastGood, "%s uses its last working configuration: see `journalctl -u tarn` there, correct the file, and restart tarn.service", w.Host)
	layout, err := fs.ReadFile(w.Root, drbd.Layout{Pool: c.Pool}.File()[1:])
	warn(err == nil && c.Volumes() > 1 && drbd.IsJoined(string(layout)), `the disks share one DRBD resource, which loses its connection at times: see "Split the disks" in docs/high-availability.md`)
	return u
}

// Report returns this host's answer to the other host. It returns nil without a description of the cluster.
func (w *Watcher) Report() *directory.Fitness {
	c, typo := w.Cluster()
	if c == nil {
		return nil
	}
	f := &directory.Fitness{Obstacle: w.obstacle(c), Warnings: w.upkeep(c, typo).Warnings(), BackupTargets: w.BackupTargets, BackupInstallations: w.Config.Backup.Installations()}
	w.mu.Lock()
	defer w.mu.Unlock()
	f.SectorBytes = w.sectors
	return f
}

func (w *Watcher) obstacle(c *ha.Cluster) string {
	if _, err := fs.Stat(w.Root, "sys/module/zfs"); err != nil {
		return w.Host + " has no ZFS module: run `modprobe zfs` there, and see `dkms status`"
	}
	if _, err := w.LookPath("zpool"); err != nil {
		return w.Host + " has no zpool command: install zfsutils-linux there"
	}
	if err := ha.CheckImport(w.Root, c.Pool, c.Volumes()); err != nil {
		return fmt.Sprintf("on %s, %v", w.Host, err)
	}
	plugins := w.KMS()
	if i := slices.IndexFunc(plugins, func(k kms.Status) bool { return k.Err != nil }); i >= 0 {
		return fmt.Sprintf("%s cannot use KMS %s: see `tarn check` there", w.Host, plugins[i].Name)
	}
	return ""
}
