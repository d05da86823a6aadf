package capture

import (
	"cmp"
	"context"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
)

// temporary is the snapshot that a run takes of a volume.
type temporary struct {
	name string
	// watched is canceled when the snapshot is about to fill the pool. It is nil if the snapshot is not read.
	watched context.Context
	// lock is held while the snapshot is read or destroyed. It protects the fields below.
	lock chan struct{}
	// release destroys the snapshot, and is nil afterwards. Call unwatch after it.
	release func(snapshots ...string)
	unwatch func()
}

func (r *run) newTemporary(ctx context.Context, v *record.Volume) *temporary {
	id, release := r.Scratch.Reserve(ctx, r.Pool)
	return &temporary{name: v.Dataset.Name + "@" + record.BackupPrefix + id, lock: make(chan struct{}, 1), release: release, unwatch: func() {}}
}

// watch destroys a volume's snapshot when the pool needs its space, even if the run is waiting for the repository.
func (r *run) watch(ctx context.Context, it *item) {
	t := it.snapshot
	t.watched, t.unwatch = r.Room.WatchSnapshot(ctx, r.Pool, t.name)
	context.AfterFunc(t.watched, func() {
		if t.isGivenUp() {
			releaseSnapshots([]*item{it}, true)
		}
	})
}

func (t *temporary) isGivenUp() bool {
	return t.watched != nil && fault.Kind(context.Cause(t.watched)) == fault.Exhausted
}

// read calls upload, during which the snapshot is not destroyed.
func (t *temporary) read(ctx context.Context, upload func(context.Context) error) error {
	t.lock <- struct{}{}
	defer func() { <-t.lock }()
	err := upload(cmp.Or(t.watched, ctx))
	if err != nil && t.isGivenUp() {
		return context.Cause(t.watched)
	}
	return err
}

// releaseSnapshots destroys the remaining snapshots of some volumes with one command.
func releaseSnapshots(items []*item, mayExist bool) {
	var remaining []*temporary
	var names []string
	for _, it := range items {
		t := it.snapshot
		t.lock <- struct{}{}
		defer func() { <-t.lock }()
		if t.release != nil {
			remaining, names = append(remaining, t), append(names, t.name)
		}
	}
	for i, t := range remaining {
		if i == len(remaining)-1 && mayExist {
			t.release(names...)
		} else {
			t.release()
		}
	}
	for _, t := range remaining {
		t.release = nil
		t.unwatch()
	}
}
