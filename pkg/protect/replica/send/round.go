// Package send runs the active host's side of a round: it snapshots all volumes, and sends the streams that
// the receiver requests. It does not decide which host is active.
package send

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"golang.org/x/time/rate"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
)

// cleanupTimeout limits the removal of snapshots after a round that was canceled.
const cleanupTimeout = time.Minute

// ZFS is the part of zfs.Client that a round needs.
type ZFS interface {
	Get(ctx context.Context, name string) (zfs.Dataset, error)
	Descendants(ctx context.Context, parent string) ([]zfs.Dataset, error)
	Tree(ctx context.Context, parent string) ([]zfs.Dataset, error)
	room.Snapshotter
	DestroyEach(ctx context.Context, snapshots []string) (map[string]error, error)
	DestroyBookmark(ctx context.Context, dataset, name string) error
	Send(ctx context.Context, s zfs.SendSpec, consume func(io.Reader) error) error
	CheckEncryptedStreams() error
}

// Receiver is the host with the copy. Package receive documents the steps.
type Receiver interface {
	Prepare(ctx context.Context, m manifest.Manifest) (manifest.Plan, error)
	Receive(ctx context.Context, s manifest.Stream, data io.Reader) error
	Commit(ctx context.Context, round string) (manifest.Outcome, error)
}

// Sender sends the volumes below one parent dataset. Only one of its rounds may run at a time.
type Sender struct {
	ZFS    ZFS
	Parent string
	// TakeSnapshots takes those snapshots of the datasets for which the pool has room, and returns the failures by name.
	TakeSnapshots func(ctx context.Context, z room.Snapshotter, why room.Purpose, datasets []zfs.Dataset, name string) (map[string]error, error)
	// Purpose is passed to TakeSnapshots.
	Purpose room.Purpose
	// StoreFilesystemID stores the ID in the file handles of a published volume.
	StoreFilesystemID func(ctx context.Context, component string) error
	// ShareKey keeps an encryption key from changing until release is called.
	ShareKey func(ctx context.Context, id string) (release func(), err error)
	// PinSnapshots keeps the named snapshots from expiring, until its next call.
	PinSnapshots func(names []string)
	// Limiter limits the bytes per second of all streams. It can be nil.
	Limiter *rate.Limiter
	// Restarts limits the full streams of failing volumes.
	Restarts *Restarts
	// HasOneReceiver is true if no other host can need the snapshots of rounds.
	HasOneReceiver bool
	// Resend, if set, names a volume that is sent in full even if the copy has it. Only, if set, restricts the round
	// to one volume, as when a standby returns a vanished volume.
	Resend, Only string
}

// Result describes a round that has reached its end.
type Result struct {
	Round     string
	Taken     time.Time
	SentBytes int64
	// Newest has the GUID of the newest snapshot of the copy, by UUID.
	Newest map[string]string
	// Problems is empty only if the copy has the round's state of every volume.
	Problems []manifest.Problem
	// Concerns come from manifest.Outcome.
	Concerns []string
}

type round struct {
	Sender
	to       Receiver
	manifest manifest.Manifest
	tree     manifest.Tree
	progress *Progress
}

// Round brings a copy up to date. prefix is the manifest.PairPrefix of both parents. The failure of one
// volume does not stop the others.
func (s Sender) Round(ctx context.Context, to Receiver, parent zfs.Dataset, prefix string, progress *Progress) (Result, error) {
	r := &round{Sender: s, to: to, progress: progress, manifest: manifest.Manifest{
		Round: manifest.NewRound(prefix), Resend: s.Resend,
		Parent: manifest.ParentPropertiesOf(parent), NeedsIsolation: record.NeedsIsolation(parent), Volumes: []manifest.Volume{},
	}}
	if err := r.snapshotAll(ctx, parent); err != nil {
		return Result{}, err
	}
	plan, err := to.Prepare(ctx, r.manifest)
	if err != nil {
		return Result{}, errors.Join(err, r.destroy(ctx, r.tree.RoundSnapshots(r.manifest.Round)))
	}
	if lost := r.requestedBookmarks(plan); len(lost) > 0 {
		if err := errors.Join(r.DestroyBookmarks(ctx, lost), r.destroy(ctx, r.tree.RoundSnapshots(r.manifest.Round))); err != nil {
			return Result{}, err
		}
		return s.Round(ctx, to, parent, prefix, progress)
	}
	jobs := r.jobs(plan.Transfers)
	r.pin(jobs, len(plan.Transfers))
	defer r.pin(jobs, 1) // the next round resumes an interrupted stream
	// Prune before the streams too, because rounds that keep failing would otherwise fill the pool.
	kept, err := r.pruneUnplanned(ctx, plan)
	if err != nil {
		return Result{}, err
	}
	r.transferAll(ctx, jobs)
	outcome, err := to.Commit(ctx, r.manifest.Round)
	if err != nil {
		return Result{}, err
	}
	result := Result{r.manifest.Round, r.manifest.Taken, progress.sent.Load(), outcome.Newest, slices.Concat(r.manifest.Skipped, outcome.Problems), outcome.Concerns}
	// The receiver would resume an unreadable snapshot in each round, even after its damaged file was deleted.
	isUnreadable := map[string]bool{}
	for _, j := range jobs {
		isUnreadable[j.unreadable] = true
		if j.err != nil {
			result.Problems = append(result.Problems, j.volume.Problem(j.err))
		}
		if j.hasRestarted {
			r.Restarts.count(j.volume.Name)
		}
	}
	current := map[string]string{}
	for _, v := range r.manifest.Volumes {
		if newest := outcome.Newest[v.UUID]; v.IsCurrentAt(newest) {
			current[r.Parent+"/"+v.Name] = newest
			r.Restarts.Forget(v.Name)
		} else {
			result.Problems = append(result.Problems, v.Problem(errors.New("the copy lacks its latest snapshot")))
		}
	}
	return result, r.destroy(ctx, slices.DeleteFunc(kept, func(d zfs.Dataset) bool {
		of, _ := manifest.Split(d)
		mayBeResumed := current[of] == "" && !isUnreadable[manifest.GUID(d)]
		isNextBase := current[of] == manifest.GUID(d) && d.Snapshot()
		return mayBeResumed || isNextBase
	}))
}

// pruneUnplanned destroys the snapshots and bookmarks of rounds that the copy neither has nor requests, and returns the others.
// These have another prefix if the parent has moved to new disks.
func (r *round) pruneUnplanned(ctx context.Context, plan manifest.Plan) (kept []zfs.Dataset, err error) {
	needed := map[string]bool{}
	for _, guid := range plan.Held {
		needed[guid] = true
	}
	for _, t := range plan.Transfers {
		needed[t.From], needed[t.To] = true, true
	}
	var unneeded []zfs.Dataset
	for _, d := range slices.Concat(r.tree.RoundSnapshots(record.RoundPrefix), r.tree.RoundBookmarks()) {
		if needed[manifest.GUID(d)] {
			kept = append(kept, d)
		} else if r.HasOneReceiver || strings.HasPrefix(manifest.ShortName(d), r.manifest.Prefix()) {
			unneeded = append(unneeded, d)
		}
	}
	return kept, r.destroy(ctx, unneeded)
}

func (r *round) destroy(ctx context.Context, list []zfs.Dataset) error {
	if ctx.Err() != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
	}
	bookmarks := slices.DeleteFunc(slices.Clone(list), zfs.Dataset.Snapshot)
	snapshots := slices.DeleteFunc(slices.Clone(list), func(d zfs.Dataset) bool { return !d.Snapshot() })
	// A single snapshot can be renamed or in use. The next round finds it again.
	_, err := r.ZFS.DestroyEach(ctx, manifest.Names(snapshots))
	return errors.Join(err, r.DestroyBookmarks(ctx, bookmarks))
}
