package fakebackup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// ZFS adds the calls that only backups make. Each volume holds one short text.
type ZFS struct {
	storage.ZFS
	host *storage.Host
	// The schedules of two targets run at once. mu protects the fields that their calls change, and mounting
	// lets a repository learn the dataset of its own mount.
	mu, mounting sync.Mutex
	// frozen has the texts of snapshots, and marked those of bookmarks by their GUIDs, which a rename keeps.
	frozen, marked map[string]string
	// Unsynced has the former texts of the volumes whose writes do not count in the property written yet.
	Unsynced map[string]string
	// Received and HistoryErr are the results of Receives, and Searches counts its calls.
	Received   zfs.Receives
	HistoryErr error
	Searches   int
	// lastFilesystem was last mounted, and lastZvol was last opened. Opened is the later of the two.
	Opened, lastFilesystem, lastZvol string
	// SyncOfDevice is the property sync of the last opened zvol, at that moment.
	SyncOfDevice string
	// Extra counts the calls of the pool that stand for a part of a command.
	Extra int
	// BeforeBookmark, if set, is called with the dataset that is about to get a bookmark.
	BeforeBookmark func(dataset string)
	// OmitsChanges empties all incremental streams. SendErr fails all streams, and EncryptedErr forbids encrypted ones.
	OmitsChanges          bool
	SendErr, EncryptedErr error
	// FullSendErr fails the streams without a base. With IsUnreadable, each read of a disk fails with EIO.
	FullSendErr  error
	IsUnreadable bool
}

// NewZFS wraps the pool of a host.
func NewZFS(h *storage.Host) *ZFS {
	return &ZFS{
		ZFS: h.ZFS(), host: h, frozen: map[string]string{}, marked: map[string]string{}, Unsynced: map[string]string{},
	}
}

func (z *ZFS) locked(change func()) {
	z.mu.Lock()
	defer z.mu.Unlock()
	change()
}

// checkFaults counts as a call of the pool, and has no effect.
func (z *ZFS) checkFaults(ctx context.Context) error {
	_, _, err := z.PeekAvailable(ctx, "")
	return err
}

// Read returns the text of a volume.
func (z *ZFS) Read(dataset string) string {
	if disk := z.host.Disk(zvoldev.Link(dataset)); disk != nil {
		return string(disk.Data())
	}
	content, _ := os.ReadFile(filepath.Join(z.Content(dataset), "data")) // an empty volume has no file
	return strings.TrimRight(string(content), "\x00")
}

// Sync implements backup.ZFS.
func (z *ZFS) Sync(ctx context.Context, _ string) error {
	err := z.checkFaults(ctx)
	if err == nil {
		z.locked(func() { clear(z.Unsynced) })
	}
	return err
}

// SnapshotEach implements backup.ZFS.
func (z *ZFS) SnapshotEach(ctx context.Context, snapshots []string) (map[string]error, error) {
	z.locked(func() { clear(z.Unsynced) })
	for _, name := range snapshots {
		dataset, _, _ := zfs.CutSnapshot(name)
		text := z.Read(dataset)
		z.locked(func() { z.frozen[name] = text })
	}
	return z.ZFS.SnapshotEach(ctx, snapshots)
}

// Effective implements backup.ZFS.
func (z *ZFS) Effective(ctx context.Context, datasets, properties []string) (map[string]zfs.Dataset, error) {
	parent := storage.Parent
	if len(datasets) > 0 { // each parent has two components
		parent = strings.Join(strings.SplitN(datasets[0], "/", 3)[:2], "/")
	}
	history, err := z.History(ctx, parent)
	states := map[string]zfs.Dataset{}
	for _, d := range history {
		states[d.Name] = d
	}
	if err == nil && slices.ContainsFunc(datasets, func(name string) bool { return states[name].Name == "" }) {
		err = zfs.ErrNotExist
	}
	for name := range states {
		if err == nil && name != parent && !strings.ContainsAny(name, "@#.") {
			states[name], err = z.effective(ctx, name, properties, states)
		}
	}
	return states, err
}

func (z *ZFS) effective(ctx context.Context, name string, properties []string, history map[string]zfs.Dataset) (zfs.Dataset, error) {
	d, err := z.Get(ctx, name)
	text := z.Read(name)
	z.mu.Lock()
	defer z.mu.Unlock()
	z.Extra++
	if former, isUnsynced := z.Unsynced[name]; isUnsynced {
		text = former
	}
	values := map[string]zfs.Property{}
	for _, property := range properties {
		if value, ok := d.Value(property); ok {
			values[property] = zfs.Property{Value: value}
		} else if guid, ok := history[name+strings.TrimPrefix(property, "written")].Value("guid"); ok && strings.HasPrefix(property, "written#") {
			values[property] = zfs.Property{Value: map[bool]string{true: "0", false: "512"}[text == z.marked[guid]]}
		}
	}
	return zfs.NewDataset(name, values), err
}

// SetEach implements backup.ZFS.
func (z *ZFS) SetEach(ctx context.Context, settings map[string]zfs.Setting) error {
	if err := z.checkFaults(ctx); err != nil {
		return err
	}
	for name, s := range settings {
		if err := z.Put(name, s.Name, s.Value); err != nil && !errors.Is(err, zfs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// Bookmark implements backup.ZFS.
func (z *ZFS) Bookmark(ctx context.Context, snapshot, name string) error {
	dataset, _, _ := zfs.CutSnapshot(snapshot)
	if z.BeforeBookmark != nil {
		z.BeforeBookmark(dataset)
	}
	history, err := z.History(ctx, dataset)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(history, func(d zfs.Dataset) bool { return d.Name == dataset+"#"+name }) {
		return zfs.ErrExists
	}
	for _, d := range history {
		if guid, _ := d.Value("guid"); d.Name == snapshot {
			z.locked(func() { z.marked[guid] = z.frozen[snapshot] })
		}
	}
	return z.ZFS.Bookmark(snapshot, name)
}

// CloneReadOnly implements backup.ZFS.
func (z *ZFS) CloneReadOnly(ctx context.Context, snapshot, name string) error {
	return z.Clone(ctx, snapshot, zfs.Spec{Name: name, VolumeBytes: z.VolumeBytes(snapshot), Thin: true})
}

// MountAt implements backup.ZFS.
func (z *ZFS) MountAt(ctx context.Context, name, _ string) error {
	z.locked(func() { z.Opened, z.lastFilesystem = name, name })
	return z.checkReadable(ctx, name)
}

func (z *ZFS) checkReadable(ctx context.Context, name string) error {
	d, err := z.Get(ctx, name)
	if err == nil && d.KeyMissing() {
		return zfs.ErrNoKey
	}
	return err
}

// datasetOf runs a mount, and returns its filesystem. Without one, it returns the last opened zvol.
func (z *ZFS) datasetOf(mount restic.Mount) (dataset string, err error) {
	if mount == nil {
		z.locked(func() { dataset = z.lastZvol })
		return dataset, nil
	}
	z.mounting.Lock()
	defer z.mounting.Unlock()
	err = mount("")
	z.locked(func() { dataset = z.lastFilesystem })
	return dataset, err
}

// OpenDevice implements backup.ZFS.
func (z *ZFS) OpenDevice(ctx context.Context, zvol string, flag int) (*os.File, error) {
	file := z.host.Dir(filepath.Base(zvol))
	z.locked(func() { z.Opened, z.lastZvol = zvol, zvol })
	if err := errors.Join(z.checkReadable(ctx, zvol), os.WriteFile(file, []byte(z.Read(zvol)), 0o600)); err != nil {
		return nil, err
	}
	d, err := z.Lookup(ctx, zvol)
	if err != nil {
		return nil, err
	}
	z.locked(func() {
		z.Extra++
		z.SyncOfDevice, _ = d.Value("sync")
	})
	z.host.Disk(zvoldev.Link(zvol)).BackBy(file)
	if z.IsUnreadable {
		return os.Open("/proc/self/mem") // the lowest addresses are not mapped
	}
	return os.OpenFile(file, flag&^syscall.O_DIRECT, 0) // the content of a fake disk has any length
}
