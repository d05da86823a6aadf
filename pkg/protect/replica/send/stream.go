package send

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
)

const (
	// parallelStreams is the number of streams that run at once. Each stream waits for two transaction
	// groups of the receiver, and parallel streams share them.
	parallelStreams = 8
	// stallTimeout ends a stream that has stopped moving, as with a suspended pool.
	stallTimeout = 30 * time.Minute
	// chunkBytes is the most that a stream reads at once. It is the largest frame that net/http sends.
	chunkBytes = 512 << 10
)

// NewLimiter returns a limiter for Sender, or nil if bytesPerSecond is zero.
func NewLimiter(bytesPerSecond int64) *rate.Limiter {
	if bytesPerSecond == 0 {
		return nil
	}
	return rate.NewLimiter(rate.Limit(bytesPerSecond), chunkBytes)
}

// Progress counts the bytes of one round. It is safe for concurrent use.
type Progress struct{ sent, expected atomic.Int64 }

// Bytes returns the bytes that were sent, and an estimate of their final number.
func (p *Progress) Bytes() (sent, expected int64) {
	sent = p.sent.Load()
	return sent, max(sent, p.expected.Load())
}

// job is the transfers of one volume.
type job struct {
	volume manifest.Volume
	entry  *manifest.Entry
	// transfers omits those that have arrived.
	transfers []manifest.Transfer
	// after is the job of the origin, or of the previous volume with the same key. It can be nil.
	after *job
	done  chan struct{}
	err   error
	// hasRestarted is true if a full stream has begun. unreadable is the GUID of a snapshot that ZFS could not send.
	hasRestarted bool
	unreadable   string
}

// jobs groups the transfers by volume, in the order of the manifest.
func (r *round) jobs(transfers []manifest.Transfer) (jobs []*job) {
	byUUID, entries := map[string][]manifest.Transfer{}, map[string]*manifest.Entry{}
	for _, t := range transfers {
		byUUID[t.UUID] = append(byUUID[t.UUID], t)
	}
	for _, e := range r.tree {
		entries[e.Path] = e
	}
	byEntry, byKey := map[*manifest.Entry]*job{}, map[string]*job{}
	for _, v := range r.manifest.Volumes {
		j := &job{volume: v, entry: entries[v.Name], transfers: byUUID[v.UUID], done: make(chan struct{})}
		if len(j.transfers) == 0 {
			continue
		}
		j.after, byEntry[j.entry] = byEntry[j.entry.Origin], j
		if root := j.entry.EncryptionRoot(); v.Encryption == manifest.OwnKey {
			j.after, byKey[root] = byKey[root], j // a raw stream can change the key of all these volumes
		}
		jobs = append(jobs, j)
	}
	return jobs
}

// pin keeps both snapshots of the next transfers of each job from expiring. A stream that takes longer than
// its volume's schedule would otherwise start again in each round.
func (r *round) pin(jobs []*job, count int) {
	var names []string
	for _, j := range jobs {
		for _, t := range j.transfers[:min(count, len(j.transfers))] {
			names = append(names, snapshotName(j.entry, t.From), snapshotName(j.entry, t.To))
		}
	}
	r.PinSnapshots(slices.DeleteFunc(names, func(name string) bool { return !record.IsScheduled(name) }))
}

func (r *round) transferAll(ctx context.Context, jobs []*job) {
	slots := make(chan struct{}, parallelStreams)
	for _, j := range jobs {
		for _, t := range j.transfers {
			r.progress.expected.Add(estimate(j.volume, t))
		}
		go func() {
			defer close(j.done)
			if j.after != nil {
				<-j.after.done
			}
			slots <- struct{}{}
			defer func() { <-slots }()
			for ; len(j.transfers) > 0; j.transfers = j.transfers[1:] {
				if j.err = r.transfer(ctx, j, j.transfers[0]); j.err != nil {
					return
				}
			}
		}()
	}
	for _, j := range jobs {
		<-j.done
	}
}

func estimate(v manifest.Volume, t manifest.Transfer) (bytes int64) {
	to := v.Index(t.To)
	if t.From == "" && to >= 0 {
		return v.Snapshots[to].DataBytes
	}
	for i := v.Index(t.From) + 1; i <= to; i++ {
		bytes += v.Snapshots[i].WrittenBytes
	}
	return bytes
}

// snapshotName returns the full name of a snapshot of a volume or of its origin, or "".
func snapshotName(e *manifest.Entry, guid string) string {
	if guid == e.OriginGUID && e.Origin != nil {
		e = e.Origin
	}
	if i := e.Index(guid); i >= 0 {
		return e.Snapshots[i].Name
	}
	return ""
}

func (r *round) transfer(ctx context.Context, j *job, t manifest.Transfer) error {
	e := j.entry
	if t.From == "" && t.Token == "" {
		if err := r.Restarts.check(e.Path); err != nil {
			return err
		}
		j.hasRestarted = true
	}
	spec := zfs.SendSpec{From: cmp.Or(snapshotName(e, t.From), e.Bookmark(t.From)), Snapshot: snapshotName(e, t.To), IsRaw: e.Encryption() == manifest.OwnKey, Token: t.Token}
	if spec.Snapshot == "" || spec.From == "" && t.From != "" {
		return errors.New("the receiver has requested an unknown snapshot")
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stall := time.AfterFunc(stallTimeout, func() {
		cancel(fmt.Errorf("the stream has not moved for %s: see `zpool status` on both hosts", stallTimeout))
	})
	defer stall.Stop()
	key, release, err := r.holdKey(ctx, e)
	if err != nil {
		return err
	}
	defer release()
	deliver := func(stream io.Reader) error {
		data := bufio.NewReader(stream)
		guid, err := zfs.PeekStream(data)
		release() // the key is in the stream's first record, so it may change from here on
		if err != nil {
			return err
		}
		if guid != t.To { // the receiver's resume token could name any snapshot of this host
			return errors.New("the snapshot was replaced during the round")
		}
		return r.to.Receive(ctx, manifest.Stream{Round: r.manifest.Round, UUID: t.UUID, To: t.To, Key: key}, readerFunc(func(p []byte) (int, error) {
			n, err := data.Read(p[:min(len(p), chunkBytes)])
			stall.Reset(stallTimeout)
			r.progress.sent.Add(int64(n))
			if r.Limiter != nil && err == nil {
				err = r.Limiter.WaitN(ctx, n)
			}
			return n, err
		}))
	}
	var undelivered error
	err = r.ZFS.Send(ctx, spec, func(stream io.Reader) error {
		undelivered = deliver(stream)
		return undelivered
	})
	switch {
	case err == nil:
		return nil
	case ctx.Err() == nil && !errors.Is(err, undelivered):
		j.unreadable = t.To
		return fmt.Errorf("the sender cannot read it: %w: see `zpool status -v` there", err)
	}
	return cmp.Or(context.Cause(ctx), err)
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// holdKey returns the record of a volume's key, or nil if it has no record. A raw stream has the key from
// the time of the send, so the key cannot change until release is called. release is idempotent.
func (r *round) holdKey(ctx context.Context, e *manifest.Entry) (_ *record.Key, release func(), err error) {
	if !record.HasKey(e.Dataset) || e.Encryption() != manifest.OwnKey {
		return nil, func() {}, nil
	}
	key, err := record.ReadKey(e.Dataset)
	if err != nil {
		return nil, nil, err
	}
	if release, err = r.ShareKey(ctx, key.ID); err != nil {
		return nil, nil, err
	}
	d, err := r.ZFS.Get(ctx, e.Name)
	// A resume token still finds the old volume's snapshot, whose copy would then get the new volume's record.
	if isReplaced := record.UUIDOf(d) != e.UUID(); err == nil && isReplaced {
		err = errors.New("the volume was replaced during the round")
	}
	if err == nil {
		key, err = record.ReadKey(d)
	}
	if err == nil && key.Pending != nil {
		err = errors.New("its rekey is unfinished: repeat `tarn keys rekey`")
	}
	if err != nil {
		release()
		return nil, nil, err
	}
	return &key, sync.OnceFunc(release), nil
}
