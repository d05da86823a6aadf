package zfs_test

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/test/fake/fakezfs"
	"github.com/tarn-csi/tarn/test/poll"
)

// The rules describe the behaviour of package zfs on OpenZFS. They run against the fake here
// and against real ZFS in the guest, which keeps the fake accurate.

// rule is a contract test case. Each rule gets a new world.
type rule struct {
	name  string
	check func(w *world)
}

var rules = [][]rule{
	createRules, destroyRules, propertyRules, readRules, renameRules, spaceRules, mountRules, emptyRules, keyRules,
	snapshotRules, useRules, deferRules, cloneRules, setAllRules, copyRules, watchRules, rawKeyRules, lookupRules, inheritedRules,
	rollbackRules,
}

// subject is the implementation under test: a Client on real ZFS, or the fake.
type subject interface {
	Get(ctx context.Context, name string) (zfs.Dataset, error)
	Lookup(ctx context.Context, name string) (zfs.Dataset, error)
	Space(ctx context.Context, name string) (zfs.Space, error)
	Inherited(ctx context.Context, filesystem string) (zfs.Inherited, error)
	Children(ctx context.Context, parent string) ([]zfs.Dataset, error)
	ScanChildren(ctx context.Context, parent string, found func(zfs.Dataset)) ([]zfs.Dataset, error)
	Create(ctx context.Context, s zfs.Spec) error
	Destroy(ctx context.Context, name string) error
	Set(ctx context.Context, name string, s zfs.Setting) error
	Inherit(ctx context.Context, name, property string) error
	Rename(ctx context.Context, from, to string) error
	GetWithParent(ctx context.Context, name string) (d, above zfs.Dataset, err error)
	PoolState(ctx context.Context, dataset string) (string, error)
	Mounts(ctx context.Context) (map[string]string, error)
	PeekAvailable(ctx context.Context, dataset string) (int64, bool, error)
	KeysMissing(ctx context.Context, parent string) (map[string]bool, error)
	KeyStates(ctx context.Context, parent string) (map[string]zfs.KeyState, error)
	KeyStatesOf(ctx context.Context, names []string) (map[string]zfs.KeyState, error)
	LoadKey(ctx context.Context, root string, key []byte) error
	CheckKey(ctx context.Context, root string, key []byte) error
	UnloadKey(ctx context.Context, root string) error
	ChangeKey(ctx context.Context, root string, key []byte) error
	Snapshot(ctx context.Context, s zfs.SnapshotSpec) error
	Snapshots(ctx context.Context, parent string) ([]zfs.Dataset, error)
	SnapshotUses(ctx context.Context, parent string) ([]zfs.Dataset, error)
	Inventory(ctx context.Context, parent string) ([]zfs.Dataset, error)
	FindByProperty(ctx context.Context, property string) (map[string]string, error)
	Clone(ctx context.Context, snapshot string, s zfs.Spec) error
	Promote(ctx context.Context, clone string) error
	DestroyDeferred(ctx context.Context, snapshot string) error
	Copy(ctx context.Context, snapshot string, s zfs.Spec) error
	DropCopy(ctx context.Context, dataset string) error
	SetAll(ctx context.Context, name string, list []zfs.Setting) error
	ZvolReservation(ctx context.Context, s zfs.Spec) (int64, error)
	Available(ctx context.Context, dataset string) (int64, error)
	MountedAt(ctx context.Context, dataset string) (string, bool, error)
	Mount(ctx context.Context, dataset, dir string, atime bool) error
	MountNew(ctx context.Context, dataset, dir string, atime bool) error
	Remount(ctx context.Context, dir string, atime bool) error
	Unmount(ctx context.Context, dir string) error
	SetRoot(ctx context.Context, dir string, r zfs.Root) error
	History(ctx context.Context, dataset string) ([]zfs.Dataset, error)
	WrittenSince(ctx context.Context, snapshot string) (int64, error)
	DestroySnapshots(ctx context.Context, dataset string, names []string) error
	DestroyBookmark(ctx context.Context, dataset, name string) error
	Rollback(ctx context.Context, snapshot string) error
	BlankBytes(ctx context.Context, zvol zfs.Dataset) (int64, error)
	LooksEmpty(ctx context.Context, d zfs.Dataset) (bool, error)
}

// admin performs the actions of an administrator or of other tools.
type admin interface {
	Make(name string, properties ...zfs.Setting) error
	Bare(name string, volumeBytes int64) error
	Put(name, property, value string) error
	Receive(name string) error
	TakeSnapshot(name string) error
	Bookmark(snapshot, name string) error
	MakeClone(snapshot, name string) error
	// MakePartial creates the partial dataset of an interrupted Copy.
	MakePartial(snapshot string, s zfs.Spec) error
	HoldSnapshot(name string) (func(), error)
	Write(name string, bytes int64) error
	// WriteLast writes the last byte of a zvol.
	WriteLast(name string) error
	HoldOpen(name string) (func(), error)
	UnmountByHand(name string) error
	MakeEncrypted(name string) error
	LockKey(name string) error
	LoadKey(name string) error
}

// world is the test fixture of one rule.
type world struct {
	*testing.T
	subject
	admin admin
	// parent is an empty filesystem mounted at dir. Both names contain a space.
	parent, dir string
	// rootOf returns owner and mode of a filesystem's root.
	rootOf func(dataset, dir string) zfs.Root
	// poolBytes exceeds the capacity of the pool.
	poolBytes int64
}

// stepTimeout is long enough for any single step, even in the guest.
const stepTimeout = 2 * time.Minute

func (w *world) at(name string) string { return w.parent + "/" + name }

// must fails the test if a setup step failed.
func (w *world) must(errs ...error) {
	w.Helper()
	for _, err := range errs {
		if err != nil {
			w.Fatalf("preparation: %v", err)
		}
	}
}

// causes lists the sentinel errors of package zfs.
var causes = []error{
	zfs.ErrNotExist, zfs.ErrExists, zfs.ErrNoParent, zfs.ErrBusy, zfs.ErrDependents,
	zfs.ErrNoSpace, zfs.ErrSuspended, zfs.ErrNoKey, zfs.ErrWrongKey, zfs.ErrBadValue, zfs.ErrNotNewest,
}

// fails expects an error with exactly this cause. A nil cause expects an unclassified error.
func (w *world) fails(err, cause error) {
	w.Helper()
	if err == nil {
		w.Fatalf("it succeeded, and should fail with %v", cause)
	}
	for _, c := range causes {
		if errors.Is(err, c) != (c == cause) {
			w.Fatalf("the error %q has cause %v: %t, and its cause should be %v", err, c, errors.Is(err, c), cause)
		}
	}
}

func (w *world) works(err error) {
	w.Helper()
	if err != nil {
		w.Fatalf("it should succeed: %v", err)
	}
}

// fs creates a filesystem below the parent.
func (w *world) fs(name string, properties ...string) string {
	w.Helper()
	w.must(w.Create(w.Context(), zfs.Spec{Name: w.at(name), Properties: settings(properties...)}))
	return w.at(name)
}

func (w *world) zvol(name string, bytes int64, properties ...string) string {
	w.Helper()
	w.must(w.Create(w.Context(), zfs.Spec{Name: w.at(name), VolumeBytes: bytes, Thin: true, Properties: settings(properties...)}))
	return w.at(name)
}

// settings parses name=value pairs.
func settings(list ...string) []zfs.Setting {
	var s []zfs.Setting
	for _, nv := range list {
		name, value, _ := strings.Cut(nv, "=")
		s = append(s, zfs.Setting{Name: name, Value: value})
	}
	return s
}

// get reads a dataset that must exist.
func (w *world) get(name string) zfs.Dataset {
	w.Helper()
	d, err := w.Get(w.Context(), name)
	if err != nil {
		w.Fatalf("get %s: %v", name, err)
	}
	return d
}

// gone expects that a dataset does not exist.
func (w *world) gone(name string) {
	w.Helper()
	_, err := w.Get(w.Context(), name)
	w.fails(err, zfs.ErrNotExist)
}

// equal reports a test error if got differs from want.
func equal[T comparable](w *world, what string, got, want T) {
	w.Helper()
	if got != want {
		w.Fatalf("%s is %v, and should be %v", what, got, want)
	}
}

// retryWhile retries call as long as it returns the given error.
func (w *world) retryWhile(call func() error, while error) {
	w.Helper()
	poll.Within(stepTimeout).Retry(w, "the call to succeed", func() error {
		err := call()
		if errors.Is(err, while) {
			return err
		}
		return poll.Stop(err)
	})
}

// runRules runs each rule in a new world from fresh.
func runRules(t *testing.T, fresh func(t *testing.T) *world) {
	for _, group := range rules {
		for _, r := range group {
			t.Run(strings.ReplaceAll(r.name, " ", "-"), func(t *testing.T) { r.check(fresh(t)) })
		}
	}
}

func TestContractFake(t *testing.T) {
	runRules(t, func(t *testing.T) *world {
		t.Parallel()
		dir := t.TempDir()
		f := fakezfs.New("tank", 256<<20, dir)
		w := &world{T: t, subject: f, admin: fakeAdmin{f}, parent: "tank/a b/csi", dir: filepath.Join(dir, "tank/a b/csi"), poolBytes: 256 << 20}
		w.rootOf = func(dataset, _ string) zfs.Root { return f.RootOf(dataset) }
		w.must(f.Make(w.parent))
		return w
	})
}

type fakeAdmin struct{ *fakezfs.ZFS }

func (f fakeAdmin) MakeEncrypted(name string) error {
	return errors.Join(f.Make(name), f.Encrypt(name))
}

func (f fakeAdmin) WriteLast(name string) error { return f.Write(name, 1) }

func (f fakeAdmin) LoadKey(name string) error { return f.Encrypt(name) }
