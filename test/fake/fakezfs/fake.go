// Package fakezfs is an in-memory OpenZFS. It rejects the same operations as zfs(8), with
// the same errors, and accepts the same ones, even harmful ones such as shrinking a zvol.
// The contract test of package zfs runs against both.
//
// The fake does not need root. Each filesystem is a real directory, which mounting moves to
// the mount point. Ownership is recorded but not applied.
package fakezfs

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// ZFS is a fake storage host with one pool. It is safe for concurrent use.
type ZFS struct {
	dir      string
	size     int64
	poolName string

	faults faults

	mu    sync.Mutex
	nodes map[string]*node // by full name, snapshots too
	txg   uint64
	guids uint64
	// rollbacks counts the rollbacks that took effect.
	rollbacks int
	// fresh is how long udev keeps a new zvol busy.
	fresh time.Duration
}

// New returns a host with one pool of sizeBytes whose root filesystem is
// mounted below dir, an empty directory. Datasets are mounted where `zfs` would
// mount them, with dir in place of "/".
func New(pool string, sizeBytes int64, dir string) *ZFS {
	f := &ZFS{dir: dir, size: sizeBytes, poolName: pool, nodes: map[string]*node{}, guids: 1<<60 + pools.Add(1)<<32, fresh: 20 * time.Millisecond}
	f.faults.state = "ONLINE"
	f.faults.resumed = make(chan struct{})
	close(f.faults.resumed)
	root := f.newNode(pool, zfs.Filesystem)
	root.local["mountpoint"] = filepath.Join(dir, pool)
	f.nodes[pool] = root
	if err := f.mount(root, root.local["mountpoint"]); err != nil {
		panic(fmt.Sprintf("fake zfs in %s: %v", dir, err)) // a bug in the test
	}
	return f
}

// node is a filesystem, a zvol or a snapshot.
type node struct {
	name     string
	typ      zfs.Type // for a snapshot, the type of its dataset
	snapshot bool

	local, received map[string]string

	// data is the number of referenced bytes. unique is the part that is not shared with a
	// snapshot or origin.
	data, unique int64
	// overwritten is true for a snapshot whose data its dataset no longer references.
	overwritten bool
	// volBytes and blockBytes are set for zvols only.
	volBytes, blockBytes int64
	blockSource          string
	// origin is the snapshot that this dataset was cloned from.
	origin *node
	// receiving is the source snapshot of an unfinished receive.
	receiving *node

	created time.Time
	txg     uint64
	guid    uint64

	content   string // where the files are while it is not mounted
	mountedAt string
	atime     bool // mount option
	root      zfs.Root
	encrypted bool // an encryption root, whose key is not loaded when locked
	locked    bool
	key       []byte // of an encryption root that was created with Spec.Key
	freshTill time.Time
	holds     []*Hold
	userRefs  int // number of holds on a snapshot, see zfs-hold(8)
	deferred  bool
	bookmarks map[string]*node // by the name after the "#"
}

func (f *ZFS) newNode(name string, t zfs.Type) *node {
	f.txg++
	f.guids++
	n := &node{
		name: name, typ: t, local: map[string]string{}, received: map[string]string{},
		created: time.Now(), txg: f.txg, guid: f.guids,
		root: zfs.Root{Mode: 0o755},
	}
	if t == zfs.Filesystem {
		n.data, n.unique = emptyFilesystem, emptyFilesystem
		n.content = f.contentDir(n)
		if err := os.MkdirAll(n.content, 0o755); err != nil {
			panic(err) // a bug in the test: dir is not writable
		}
	} else {
		n.data, n.unique = emptyVolume, emptyVolume
	}
	return n
}

// Referenced bytes of an empty dataset on disks with 4 KiB sectors.
const (
	emptyFilesystem = 96 << 10
	emptyVolume     = 28 << 10
)

// Error is an error message of zfs(8) and the cause that package zfs derives from it.
type Error struct {
	// Cause is a sentinel error of package zfs, or nil.
	Cause error
	Text  string
}

func (e *Error) Error() string { return e.Text }
func (e *Error) Unwrap() error { return e.Cause }

func refuse(cause error, format string, args ...any) error {
	return &Error{Cause: cause, Text: fmt.Sprintf(format, args...)}
}

// find returns a dataset or snapshot, or the error that zfs(8) reports if it is missing.
func (f *ZFS) find(name string) (*node, error) {
	n := f.nodes[name] // an invalid name is also reported as missing
	if n == nil {
		return nil, refuse(zfs.ErrNotExist, "cannot open '%s': dataset does not exist", name)
	}
	return n, nil
}

// findParent is like find, for a parent dataset.
func (f *ZFS) findParent(name string) (*node, error) {
	n, err := f.find(name)
	if err != nil {
		return nil, refuse(zfs.ErrNoParent, "%s", err)
	}
	return n, nil
}

// Get implements controller.ZFS.
func (f *ZFS) Get(ctx context.Context, name string) (zfs.Dataset, error) {
	return do(ctx, f, "get", name, func() (zfs.Dataset, error) {
		n, err := f.find(name)
		if up := parent(name); err != nil && up != "" && f.nodes[up] == nil {
			return zfs.Dataset{}, refuse(zfs.ErrNoParent, "cannot open '%s': dataset does not exist", up)
		}
		if err != nil {
			return zfs.Dataset{}, err
		}
		return zfs.NewDataset(name, f.properties(n)), nil
	})
}

// Lookup implements controller.ZFS.
func (f *ZFS) Lookup(ctx context.Context, name string) (zfs.Dataset, error) {
	d, err := f.Get(ctx, name)
	return d.Brief(), err
}

// Space implements controller.ZFS.
func (f *ZFS) Space(ctx context.Context, name string) (zfs.Space, error) {
	d, err := f.Get(ctx, name)
	return d.Space(), err
}

// GetWithParent implements controller.ZFS.
func (f *ZFS) GetWithParent(ctx context.Context, name string) (d, above zfs.Dataset, err error) {
	pair, err := do(ctx, f, "get", name, func() ([2]zfs.Dataset, error) {
		up, err := f.findParent(parent(name))
		if err != nil {
			return [2]zfs.Dataset{}, err
		}
		n, err := f.find(name)
		if err != nil {
			return [2]zfs.Dataset{}, err
		}
		return [2]zfs.Dataset{zfs.NewDataset(name, f.properties(n)), zfs.NewDataset(up.name, f.properties(up))}, nil
	})
	return pair[0].Brief(), pair[1].Brief(), err
}

// Children implements controller.ZFS.
func (f *ZFS) Children(ctx context.Context, parent string) ([]zfs.Dataset, error) {
	return do(ctx, f, "children", parent, func() ([]zfs.Dataset, error) {
		p, err := f.findParent(parent)
		if err != nil {
			return nil, err
		}
		var list []zfs.Dataset
		for _, n := range f.children(p) {
			list = f.appendOwn(list, n)
		}
		return list, nil
	})
}

// ScanChildren implements controller.ZFS.
func (f *ZFS) ScanChildren(ctx context.Context, parent string, found func(zfs.Dataset)) ([]zfs.Dataset, error) {
	list, err := f.Children(ctx, parent)
	for i, d := range list {
		list[i] = d.Brief()
		found(list[i])
	}
	return list, err
}

// appendOwn appends n with the properties set directly on it, if it has any.
func (f *ZFS) appendOwn(list []zfs.Dataset, n *node) []zfs.Dataset {
	own := map[string]zfs.Property{}
	for name, property := range f.cheapProperties(n) {
		if property.Source == "local" || property.Source == "received" {
			own[name] = property
		}
	}
	if len(own) == 0 {
		return list
	}
	return append(list, zfs.NewDataset(n.name, own))
}

// pools counts the fakes, so that each has its own GUIDs.
var pools atomic.Uint64
