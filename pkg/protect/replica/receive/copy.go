// Package receive keeps the volumes below a standby's parent dataset equal to those of a manifest.
// It does not decide which host is active.
//
// A round has three steps. [Copy.Prepare] follows deletions and renames, and plans the streams.
// [Round.Receive] stores one stream. [Round.Commit] sets the properties and removes old snapshots.
//
// Each step derives its work from ZFS, so a new round finishes an interrupted one. A volume's dataset is
// always usable: a stream either extends it, or builds a partial dataset that replaces it when complete.
package receive

import (
	"context"
	"io"
	"strings"

	"github.com/sirupsen/logrus"
	"golang.org/x/sync/errgroup"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// These prefixes name the children of the parent that are not volumes. They are direct children, because
// ZFS cannot move an encrypted clone to another parent.
const (
	// partialPrefix and a UUID name the dataset that will become a volume.
	partialPrefix = ".partial."
	// obsoletePrefix marks a dataset that is destroyed once it has no clones.
	obsoletePrefix = ".obsolete."
)

// workers is the number of volumes that are changed at once. They share transaction groups.
const workers = 16

// ZFS is the part of zfs.Client that a copy needs.
type ZFS interface {
	Get(ctx context.Context, name string) (zfs.Dataset, error)
	Descendants(ctx context.Context, parent string) ([]zfs.Dataset, error)
	Tree(ctx context.Context, parent string) ([]zfs.Dataset, error)
	History(ctx context.Context, dataset string) ([]zfs.Dataset, error)
	Create(ctx context.Context, s zfs.Spec) error
	SetAll(ctx context.Context, name string, list []zfs.Setting) error
	Inherit(ctx context.Context, name, property string) error
	Rename(ctx context.Context, from, to string) error
	Promote(ctx context.Context, clone string) error
	Rollback(ctx context.Context, snapshot string) error
	Destroy(ctx context.Context, name string) error
	DestroyEach(ctx context.Context, snapshots []string) (map[string]error, error)
	DestroyDeferred(ctx context.Context, snapshot string) error
	DestroyBookmark(ctx context.Context, dataset, name string) error
	Send(ctx context.Context, s zfs.SendSpec, consume func(io.Reader) error) error
	Receive(ctx context.Context, s zfs.ReceiveSpec, stream io.Reader) error
	AbortReceive(ctx context.Context, dataset string) error
	ResumePoint(ctx context.Context, token string) (from, to string, err error)
	KeyStates(ctx context.Context, parent string) (map[string]zfs.KeyState, error)
	CheckKey(ctx context.Context, root string, key []byte) error
	UnloadKey(ctx context.Context, root string) error
	CheckEncryptedStreams() error
	PoolProperties(ctx context.Context, dataset string) (map[string]string, error)
}

// Keys is the part of keyring.Keyring that a copy needs.
type Keys interface {
	WriteRecord(ctx context.Context, d zfs.Dataset, k record.Key) error
	TryKeys(ctx context.Context, root string, k record.Key, try func(context.Context, string, []byte) error) error
}

// Devices is the part of blockdev.Zvols that a copy needs.
type Devices interface {
	ReleaseDevice(ctx context.Context, dataset string) error
	Users(ctx context.Context, dataset string) ([]string, error)
}

// Copy is the parent dataset of a standby. Only calls of Round.Receive for different volumes may overlap.
type Copy struct {
	ZFS    ZFS
	Keys   Keys
	Parent string
	// Term is the term of the active copy.
	Term uint64
	// HasDiverged keeps each dataset that a round would destroy or roll back, under record.DivergedPrefix.
	HasDiverged bool
	Devices     Devices
	// WithRoom is that of replica.Served.
	WithRoom func(ctx context.Context, bytes int64, write func(context.Context) error) error
	Memory   *Memory
	Log      logrus.FieldLogger
}

func (c Copy) child(path string) string { return c.Parent + "/" + path }

// listing is one reading of a copy.
type listing struct {
	manifest.Tree
	// volumes and partials are keyed by UUID.
	volumes, partials map[string]*manifest.Entry
}

func (c Copy) list(ctx context.Context) (listing, error) {
	list, err := c.ZFS.Tree(ctx, c.Parent)
	l := listing{manifest.NewTree(c.Parent, list), map[string]*manifest.Entry{}, map[string]*manifest.Entry{}}
	for _, e := range l.Tree {
		if uuid, isPartial := strings.CutPrefix(e.Path, partialPrefix); isPartial && volume.ValidUUID(uuid) {
			l.partials[uuid] = e
		} else if e.IsVolume() {
			l.volumes[e.UUID()] = e
		}
	}
	return l, err
}

// A step changes a copy, and reports whether its listing is now stale.
type step func(ctx context.Context, l listing) (changed bool, err error)

// apply runs each step on a current listing, and returns the last listing.
func (c Copy) apply(ctx context.Context, steps ...step) (listing, error) {
	l, err := c.list(ctx)
	for i := 0; i < len(steps) && err == nil; i++ {
		var changed bool
		if changed, err = steps[i](ctx, l); changed && err == nil {
			l, err = c.list(ctx)
		}
	}
	return l, err
}

// forEach calls fn for several items at once, and returns the first error.
func forEach[T any](items []T, fn func(T) error) error {
	var group errgroup.Group
	group.SetLimit(workers)
	for _, item := range items {
		group.Go(func() error { return fn(item) })
	}
	return group.Wait()
}
