package backup

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/pkg/protect/backup/queue"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
	"github.com/tarn-csi/tarn/test/fake/fakebackup"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// slowLink delays the uploads of volumes whose names begin with "large", and the checks. It has restic's locks.
// The fakes are not safe for concurrent use, so the tests give each event its own instant of synctest's clock.
type slowLink struct {
	*fakebackup.Repository
	t *testing.T

	mu                    sync.Mutex
	uploadTime, checkTime time.Duration
	uploadErr             error
	uploads, started      int
}

func (l *slowLink) delay(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d + 137*time.Millisecond):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l *slowLink) count(n int) (running int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.uploads, l.started = l.uploads+n, l.started+max(n, 0)
	return l.uploads
}

func (l *slowLink) SaveFiles(ctx context.Context, m restic.Mount, parent restic.Parent, tags []string, p restic.Progress) (restic.Saved, error) {
	if slices.ContainsFunc(tags, func(tag string) bool { return strings.HasPrefix(tag, "volume=tank/large") }) {
		l.count(1)
		defer l.count(-1)
		if err := errors.Join(l.delay(ctx, l.uploadTime), l.uploadErr); err != nil {
			return restic.Saved{}, err
		}
	}
	return l.Repository.SaveFiles(ctx, m, parent, tags, p)
}

// Snapshots keeps the notice of a slow upload apart from the next volume.
func (l *slowLink) Snapshots(ctx context.Context, tag string) ([]restic.Snapshot, error) {
	if tag != "tarn" {
		time.Sleep(3 * time.Millisecond)
	}
	return l.Repository.Snapshots(ctx, tag)
}

func (l *slowLink) Check(ctx context.Context, subset string) (restic.Damage, error) {
	if err := l.delay(ctx, l.checkTime); err != nil {
		return restic.Damage{}, err
	}
	return l.Repository.Check(ctx, subset)
}

func (l *slowLink) lockExclusively() {
	if l.count(0) > 0 {
		l.t.Error("a command needs the exclusive lock during an upload")
	}
}

func (l *slowLink) Forget(ctx context.Context, ids []string) error {
	if len(ids) > 0 {
		l.lockExclusively()
	}
	return l.Repository.Forget(ctx, ids)
}

func (l *slowLink) Prune(ctx context.Context) error {
	l.lockExclusively()
	return l.Repository.Prune(ctx)
}

func (l *slowLink) Repair(ctx context.Context, d restic.Damage) ([]string, error) {
	l.lockExclusively()
	return l.Repository.Repair(ctx, d)
}

// liveHost runs its schedule on synctest's clock, from a Monday's midnight.
type liveHost struct {
	*host
	link *slowLink
	stop func()
	// skipped is added to the clock of the daemon.
	skipped atomic.Int64
}

func onSlowLink(t *testing.T, test func(t *testing.T, h *liveHost)) {
	synctest.Test(t, func(t *testing.T) {
		h := &liveHost{host: newHost(t), stop: func() {}}
		h.link = &slowLink{Repository: h.repo, t: t, uploadTime: 90 * time.Minute}
		defer func() { h.stop() }()
		test(t, h)
	})
}

// start replaces the daemon.
func (h *liveHost) start() {
	h.stop()
	cfg, began, from := h.backups.cfg, time.Now(), h.now
	cfg.Now = func() time.Time { return from.Add(time.Since(began) + time.Duration(h.skipped.Load())) }
	cfg.Targets = []*target.Target{{Name: "offsite", Repository: h.link}}
	h.backups = New(cfg)
	rig.Must(h.T, h.Reconcile(h.T.Context()))
	ctx, cancel := context.WithCancel(h.T.Context())
	var loop sync.WaitGroup
	loop.Go(func() { h.backups.Run(ctx) })
	h.stop = func() { cancel(); loop.Wait() }
	h.pass(time.Second)
}

func (h *liveHost) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
	h.now = h.backups.cfg.Now()
}

// skip moves only the daemon's clock, because each second of synctest's costs a look at the pool's free space.
func (h *liveHost) skip(d time.Duration) {
	h.skipped.Add(int64(d))
	h.pass(time.Minute)
}

func (h *liveHost) wantSavedOf(name, want string) {
	h.T.Helper()
	wantEqual(h.T, "the backups of "+name, h.saved(name), want)
}

func (h *liveHost) temporarySnapshots() int {
	return len(slices.DeleteFunc(h.Pool.Names(), func(name string) bool { return !strings.Contains(name, record.BackupPrefix) }))
}

func TestSmallVolumesKeepTheirScheduleDuringALargeUpload(t *testing.T) {
	for _, namespace := range []string{"shop", "wiki"} {
		onSlowLink(t, func(t *testing.T, h *liveHost) {
			h.create("early", nfs, namespaceKey, "blog", "backups", "daily=1")
			h.create("large", nfs)
			h.create("small", nfs, namespaceKey, namespace, "backups", "hourly=2")
			h.start()
			h.pass(10 * time.Second)
			h.wantSavedOf("early", "early1")
			h.pass(queue.Patience)
			h.wantSavedOf("small", "small1")
			wantEqual(t, "temporary snapshots", h.temporarySnapshots(), 1)

			h.write("small", "small2")
			h.write("large", "large2")
			h.pass(time.Hour)
			h.wantSavedOf("small", "small1 small2")
			h.write("small", "small3")
			began := time.Now()
			h.run("small").ok()
			wantEqual(t, "the wait of the command", time.Since(began), 0)
			h.wantSavedOf("large", "")
			h.wantStatus("", "", "")

			h.pass(30 * time.Minute)
			h.wantSavedOf("large", "large1")
			h.wantSavedOf("small", "small1 small3")
			wantEqual(t, "the mark", h.volume("large").LastBackup(), monday)
			wantEqual(t, "uploads", h.link.started, 1)
			h.wantCalls("prune", 1)
			h.wantTidy()
		})
	}
}

func TestManyLargeUploadsDelayASmallOneByMinutes(t *testing.T) {
	onSlowLink(t, func(t *testing.T, h *liveHost) {
		for _, name := range []string{"large-a", "large-b", "large-c", "large-d", "small"} {
			h.create(name, nfs, "backups", "weekly=1")
		}
		h.link.uploadTime = 10 * time.Minute
		h.start()
		h.pass(4 * queue.Patience)
		h.wantSaved("small1")
		wantEqual(t, "running uploads", h.link.count(0), 2)
		h.DeleteAll("large-d") // waits for a slot
		h.pass(20 * time.Minute)
		h.wantSaved("large-a1 large-b1 large-c1 small1")
		h.wantStatus("", "", "")
		h.wantTidy()
	})
}

func TestCommandWaitsForItsOwnLargeVolume(t *testing.T) {
	onSlowLink(t, func(t *testing.T, h *liveHost) {
		h.create("large", nfs)
		h.link.uploadTime = 10 * time.Minute
		h.start()
		h.pass(5 * time.Minute)
		h.write("large", "large2")
		h.create("small", nfs)
		ended := make(chan answer)
		go func() { ended <- h.answer(h.backups.BackUp(t.Context(), Scope{}, silent)) }()
		h.pass(time.Second)
		h.wantSaved("small1")
		wantEqual(t, "backups", len((<-ended).ok().Backups), 2)
		h.wantSaved("large1 large2 small1")
	})
}

func TestRemovingTheTargetEndsTheUpload(t *testing.T) {
	for _, after := range []time.Duration{time.Second, 5 * time.Minute} {
		onSlowLink(t, func(t *testing.T, h *liveHost) {
			h.create("large", nfs)
			h.start()
			h.pass(after)
			req := provision.ProtectRequest{Volumes: []string{"shop/large"}, Parameters: map[string]string{"backup": "none"}}
			rig.Must(t, h.Provisioner().Protect(t.Context(), req, func(report.Protection) {}))
			h.pass(time.Second)
			wantEqual(t, "running uploads", h.link.count(0), 0)
			h.wantTidy()
			h.wantStatus("", "", "")
			h.forget(h.backups, ForgetRequest{Expired: true}).ok().warns("")
			h.wantCalls("prune", 1)
		})
	}
}

func TestSlowUploadsGiveWay(t *testing.T) {
	for name, call := range map[string]func(h *liveHost, name string){
		"trash": func(h *liveHost, name string) { h.DeleteAll(name) },
		"rollback": func(h *liveHost, name string) {
			plan, err := h.Reverter().Plan(h.T.Context(), rollback.Target{VolumeID: "tank/" + name, Snapshot: "s-" + name})
			rig.Must(h.T, err)
			_, err = h.Reverter().Apply(h.T.Context(), plan.Plan.Request(false))
			rig.Must(h.T, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onSlowLink(t, func(t *testing.T, h *liveHost) {
				names := []string{"large-a", "large-b", "large-c"}
				for _, name := range names {
					h.MustSnapshot("s-"+name, h.create(name, nfs, "keepDeleted", "7d").ID)
				}
				h.start()
				h.pass(4 * queue.Patience)
				for _, name := range slices.Backward(names) { // the last one waits for a slot
					call(h, name)
					h.pass(time.Second)
				}
				wantEqual(t, "running uploads", h.link.count(0), 0)
				h.wantSaved("")
				h.wantStatus("", "", "")
				h.pass(tick)
				wantEqual(t, "temporary snapshots", h.temporarySnapshots(), 0)
			})
		})
	}
}

func TestFailureOfASlowUploadStaysAProblem(t *testing.T) {
	onSlowLink(t, func(t *testing.T, h *liveHost) {
		h.create("large", nfs)
		h.create("small", nfs, "backups", "hourly=1")
		h.link.uploadTime, h.link.uploadErr = 10*time.Minute, errNetwork
		h.start()
		h.pass(15 * time.Minute)
		wantEqual(t, "running uploads", h.link.count(0), 1)
		h.wantStatus("shop/large: the network is down", "", "")
		h.link.uploadErr = nil
		h.pass(10 * time.Minute)
		h.wantStatus("", "", "")
		h.wantSaved("large1 small1")
	})
}

func TestSlowUploadOutlastsItsDaemon(t *testing.T) {
	onSlowLink(t, func(t *testing.T, h *liveHost) {
		h.create("large", nfs)
		h.start()
		h.pass(2 * time.Minute)
		h.skip(9 * day)
		h.pass(time.Hour)
		h.stop()
		h.wantTidy()
		h.forget(h.machine(), ForgetRequest{Expired: true}).ok().warns("upload is unfinished")
		h.wantCalls("prune", 0)
	})
}

func TestRemovalsThatWaitForAWeekAreAProblem(t *testing.T) {
	onSlowLink(t, func(t *testing.T, h *liveHost) {
		h.create("large", nfs)
		h.create("small", nfs, "backups", "daily=1")
		h.link.uploadTime = 10 * time.Minute
		h.start()
		h.pass(2 * time.Minute)
		h.skip(6 * day)
		h.wantStatus("", "", "")
		h.skip(2 * day)
		h.wantStatus("", "cannot remove old backups", "")
		h.pass(10 * time.Minute)
		h.wantStatus("", "", "")
		h.wantSavedOf("small", "small1")
	})
}

func TestBackupsKeepTheirScheduleDuringAVerification(t *testing.T) {
	for _, isRequested := range []bool{false, true} {
		onSlowLink(t, func(t *testing.T, h *liveHost) {
			h.create("small", nfs, "backups", "hourly=2")
			h.link.checkTime = 22 * time.Hour
			h.start()
			var command sync.WaitGroup
			if isRequested {
				command.Go(func() { h.verify().ok() })
			}
			h.pass(3 * time.Hour)
			h.write("small", "small2")
			h.pass(time.Hour)
			h.wantSaved("small1 small2")
			h.wantCalls("check", 0)
			h.pass(20 * time.Hour)
			command.Wait()
			h.wantCalls("check", 1)
			h.wantStatus("", "", "")
		})
	}
}

func TestRepairAndForgetWaitForAnUploadButDelayNoBackup(t *testing.T) {
	onSlowLink(t, func(t *testing.T, h *liveHost) {
		h.create("large", nfs)
		h.create("small", nfs, "backups", "hourly=9")
		h.start()
		h.pass(2 * time.Minute)
		h.repo.Rotten["small1"] = true
		h.write("small", "small2")
		var commands sync.WaitGroup
		commands.Go(func() { h.verify().fails("lost data") })
		h.pass(time.Second)
		commands.Go(func() { h.forget(h.backups, ForgetRequest{Damaged: true}).ok() })
		h.pass(time.Hour)
		h.wantSaved("small1? small2")
		h.wantCalls("repair", 0)
		commands.Wait()
		h.wantSavedLike("large1( small2)+")
	})
}

func TestBackupStartsWhenAPruneEnds(t *testing.T) {
	onSlowLink(t, func(t *testing.T, h *liveHost) {
		h.create("small", nfs, "backups", "hourly=9")
		h.repo.During("prune", func(ctx context.Context) error { return h.link.delay(ctx, 90*time.Minute) })
		h.start()
		h.pass(149 * time.Minute)
		h.wantSaved("small1 small1")
		h.pass(time.Minute)
		h.wantSaved("small1 small1 small1")
	})
}

// A Helm reinstall during a first upload, while the weekly prune waits for that upload.
func TestUploadOfAVolumeWithRebindOutlastsTheTrash(t *testing.T) {
	for rebind, prunes := range map[string]int{"true": 0, "false": 1} {
		onSlowLink(t, func(t *testing.T, h *liveHost) {
			h.create("small", nfs, "backups", "hourly=2")
			h.create("large", nfs, "rebind", rebind, "keepDeleted", "7d")
			h.start()
			h.pass(70 * time.Minute)
			h.wantCalls("check", 1)
			h.wantCalls("prune", 0)
			h.DeleteAll("large")
			h.pass(time.Minute)
			h.WantTrash("large")
			h.wantCalls("prune", prunes)
		})
	}
}
