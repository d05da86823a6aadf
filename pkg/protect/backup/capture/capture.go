// Package capture backs up the volumes of one pool to one target. It removes no backup.
//
// A run snapshots one namespace at a time, passes each changed volume to restic, and saves receipts.
// A bookmark then shows whether the volume has changed again. The run holds no lock while restic reads,
// and gives way to a deletion, a rollback or a drain. A slow upload continues after the run has returned.
package capture

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/sendstream"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/incremental"
	"github.com/tarn-csi/tarn/pkg/protect/backup/queue"
	"github.com/tarn-csi/tarn/pkg/protect/backup/scratch"
	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
)

// ZFS is a part of zfs.Client.
type ZFS interface {
	incremental.ZFS
	ChangedObjects(ctx context.Context, s zfs.SendSpec, want sendstream.GUIDs) ([]uint64, error)
	Sync(ctx context.Context, dataset string) error
	Effective(ctx context.Context, datasets, properties []string) (map[string]zfs.Dataset, error)
	Receives(ctx context.Context, dataset string) (zfs.Receives, error)
	History(ctx context.Context, dataset string) ([]zfs.Dataset, error)
	Lookup(ctx context.Context, name string) (zfs.Dataset, error)
	SnapshotEach(ctx context.Context, snapshots []string) (map[string]error, error)
	SetEach(ctx context.Context, settings map[string]zfs.Setting) error
	Bookmark(ctx context.Context, snapshot, name string) error
	DestroyBookmark(ctx context.Context, dataset, name string) error
	CloneReadOnly(ctx context.Context, snapshot, name string) error
	OpenDevice(ctx context.Context, zvol string, flag int) (*os.File, error)
	MountAt(ctx context.Context, name, dir string) error
}

// Host holds the dependencies of all runs.
type Host struct {
	Driver, Name string
	ZFS          ZFS
	Pools        *pool.Set
	Keys         *keyring.Keyring
	Scratch      *scratch.Space
	Room         *room.Guard
	Now          func() time.Time
	Log          logrus.FieldLogger
}

// Request describes a run.
type Request struct {
	Pool   *pool.Pool
	Target *target.Target
	// Queue belongs to the target. Its runs must not overlap, except for their slow uploads.
	Queue *queue.Queue
	// Wants selects among the volumes whose policy names the target.
	Wants    func(*record.Volume, catalog.Series) bool
	Progress func(admin.Progress)
}

// Report is the result of a run.
type Report struct {
	Outcomes []Outcome
	// Background has a channel for each slow upload, which receives its outcome.
	Background []<-chan Outcome
	// Skipped lists the volumes that an earlier run is still uploading.
	Skipped []*record.Volume
}

// Outcome is the result for one volume.
type Outcome struct {
	Volume *record.Volume
	// Backup is nil unless a receipt names it. On a full pool, an older state can be saved despite Err.
	Backup *catalog.Backup
	// IsIdle is true if the volume was not read.
	IsIdle bool
	Err    error
}

// item is a volume during a run.
type item struct {
	Outcome
	series catalog.Series
	// state and bookmark come from ZFS.Effective.
	state, bookmark zfs.Dataset
	// draft becomes Outcome.Backup with the next receipt, if it has its data.
	draft    catalog.Backup
	snapshot *temporary
	// isUnfinished is true if the upload has failed, and may have left data that the next one can use.
	isUnfinished bool
	// needsRead is true if the volume cannot reuse its last backup, even if it is idle. A filesystem then gets no parent.
	needsRead bool
	// awaitsBookmark is true if the snapshot must stay until the receipt, after which it becomes the bookmark.
	awaitsBookmark bool
}

func (it *item) outcome() Outcome {
	o := it.Outcome
	if o.Err != nil {
		o.Err = fmt.Errorf("cannot back up %s: %w", it.draft.Label(), o.Err)
	}
	return o
}

type run struct {
	*Host
	Request
	items      []*item
	parentGUID string
	// searchedGroup is the end of the pool's history, or zero if the run has not read it.
	searchedGroup int64
	// unconfirmed has the uploaded volumes that still need a receipt. The last receipt was saved at lastReceipt.
	unconfirmed []*item
	lastReceipt time.Time
	done        int
	reach       *reach
	// background has the items whose slow uploads continue on their own, so this run must no longer touch them.
	// skipped has the volumes that an earlier run is still uploading.
	background map[*item]<-chan Outcome
	skipped    []*record.Volume
	// missed has the new values of record.Volume.MissedBackup, by UUID.
	missed map[string]record.MissedBackup
}

// Run backs up the wanted volumes. One volume's failure is only in its outcome.
func (h *Host) Run(ctx context.Context, req Request) (Report, error) {
	r := &run{Host: h, Request: req, lastReceipt: h.Now(), reach: &reach{}, background: map[*item]<-chan Outcome{}}
	if err := r.choose(ctx); err != nil || len(r.items) == 0 {
		return Report{Skipped: r.skipped}, err
	}
	began := r.Now()
	if err := r.inspect(ctx); err != nil {
		return Report{}, err
	}
	namespaces := map[string][]*item{}
	for _, it := range r.items {
		if it.Err = r.describe(it, began); it.Err == nil {
			namespaces[it.draft.Owner.Namespace] = append(namespaces[it.draft.Owner.Namespace], it)
		}
	}
	for name, items := range namespaces {
		if !slices.ContainsFunc(items, (*item).hasChanged) {
			r.reuse(items...)
			delete(namespaces, name)
		}
	}
	var large [][]*item
	for _, name := range slices.Sorted(maps.Keys(namespaces)) {
		if items := namespaces[name]; slices.ContainsFunc(items, func(it *item) bool { return it.draft.DataBytes > largeBytes }) {
			large = append(large, items)
		} else {
			r.backUpTogether(ctx, items)
		}
	}
	for _, items := range large {
		r.backUpTogether(ctx, items)
	}
	r.confirm(ctx)
	report := Report{Skipped: r.skipped}
	for _, it := range r.items {
		if outcome := r.background[it]; outcome != nil {
			report.Background = append(report.Background, outcome)
		} else {
			report.Outcomes = append(report.Outcomes, it.outcome())
		}
	}
	return report, r.announceFailures(ctx, r.inForeground(r.items))
}

func (r *run) inForeground(items []*item) []*item {
	return slices.DeleteFunc(slices.Clone(items), func(it *item) bool { return r.background[it] != nil })
}

// step returns the runner for short work on the pool. A drained pool refuses it.
func (r *run) step() op.Runner { return r.Pools.Read("backup", r.Pool.Name) }

// choose selects the volumes to back up. It also corrects each volume's mark, the property with the time of its last
// backup, because that backup may have been lost, damaged or forgotten since.
func (r *run) choose(ctx context.Context) error {
	uploading := r.Queue.Volumes() // an upload that ends after this point may be missing from the listings
	volumes, err := op.Get(ctx, r.step(), r.Pool.ListVolumes)
	volumes = slices.DeleteFunc(volumes, func(v *record.Volume) bool { return v.Policy.Backup != r.Target.Name })
	if err != nil || len(volumes) == 0 {
		return err
	}
	c, err := r.Target.Load(ctx)
	if err != nil {
		return err
	}
	r.missed = map[string]record.MissedBackup{}
	corrections, uuidCounts := map[*record.Volume]time.Time{}, r.countUUIDs()
	for _, v := range volumes {
		if uploading[v.UUID] != nil {
			r.skipped = append(r.skipped, v)
			continue
		}
		it := &item{Outcome: Outcome{Volume: v, Err: v.Err}, series: c.Of(v.UUID)}
		if uuidCounts[v.UUID] > 1 {
			it.Err = fault.New(fault.Precondition, "another volume has the UUID of %s: find both with `zfs get tarn:uuid`, and run `tarn adopt` on the copy", v.ID)
		}
		if it.Err != nil {
			it.series = nil // the backups can be those of another volume
		} else if last := it.series.Sound().Newest().Time; !last.Equal(v.LastBackup()) {
			corrections[v] = last
			r.noteMissed(v, it.series.Sound())
		}
		if r.Wants(v, it.series) {
			r.items = append(r.items, it)
		}
	}
	r.mark(ctx, corrections)
	return nil
}

// noteMissed records that the repository has a newer backup, with other data, than the volume's mark shows. The volume
// may then be older than that backup, for example after the promotion of a standby. Correcting the mark would
// otherwise erase this evidence.
func (r *run) noteMissed(v *record.Volume, series catalog.Series) {
	newest, recorded := series.Newest(), v.LastBackup()
	if !recorded.IsZero() && newest.Time.After(recorded) && newest.Content() != series.Until(recorded).Newest().Content() {
		r.missed[v.UUID] = record.MissedBackup{Time: newest.Time, IsBeforePromotion: newest.Generation < r.Pool.ImportState().Role.Generation}
		r.Pools.Log(v.ID).WithField("backup", newest.Time).Warn("volume may be older than its last backup")
	}
}

// countUUIDs returns how many volumes of this target have each UUID. A copy from `zfs send` has the UUID of its
// original, so retention would treat their backups as one series, and let the copy's replace the original's.
func (r *run) countUUIDs() map[string]int {
	counts := map[string]int{}
	for _, p := range r.Pools.All() {
		for _, v := range p.Protected() {
			if p.Err() == nil && v.Err == nil && v.Policy.Backup == r.Target.Name {
				counts[v.UUID]++
			}
		}
	}
	return counts
}

// confirm saves one receipt for all finished volumes.
func (r *run) confirm(ctx context.Context) {
	if len(r.unconfirmed) == 0 {
		return
	}
	var receipt catalog.Receipt
	for _, it := range r.unconfirmed {
		receipt.Backups = append(receipt.Backups, it.draft)
	}
	err, times := r.Target.Save(ctx, receipt), map[*record.Volume]time.Time{}
	for _, it := range r.unconfirmed {
		it.Err = errors.Join(it.Err, err)
		if err == nil {
			it.Backup = &it.draft
			if it.draft.IsComplete() {
				times[it.Volume] = it.draft.Time
			}
			if it.awaitsBookmark {
				r.moveBookmark(ctx, it, it.snapshot.name)
			}
		}
	}
	r.mark(ctx, times)
	r.unconfirmed, r.lastReceipt = nil, r.Now()
}

// confirmBeforeRelease saves the receipt now if a bookmark waits for it.
func (r *run) confirmBeforeRelease(ctx context.Context) {
	if slices.ContainsFunc(r.unconfirmed, func(it *item) bool { return it.awaitsBookmark }) {
		r.confirm(ctx)
	}
}

// mark stores the time of each volume's last backup, for the views. After a failure, the next run corrects it.
func (r *run) mark(ctx context.Context, times map[*record.Volume]time.Time) {
	if len(times) == 0 {
		return
	}
	err := r.step().Do(ctx, func(ctx context.Context) (err error) {
		settings := map[string]zfs.Setting{}
		for v, last := range times {
			if settings[v.Dataset.Name], err = v.BackupSetting(last, r.missed[v.UUID]); err != nil {
				return err
			}
		}
		return r.ZFS.SetEach(ctx, settings)
	})
	if err != nil {
		r.Log.WithError(err).WithField("pool", r.Pool.Name).Warn("cannot record the times of backups, will retry")
	}
}
