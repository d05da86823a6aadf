package backup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/zfs"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// fakeZFS adds the calls that only backups make. Each volume holds one short text.
type fakeZFS struct {
	storage.ZFS
	host *storage.Host
	// frozen has the texts of snapshots, and marked those of bookmarks, by their datasets.
	frozen, marked map[string]string
	// unsynced has the former texts of the volumes whose writes do not count in the property written yet.
	unsynced map[string]string
	// restored has the files that stand for the devices of restored disks.
	restored map[*storage.Disk]string
	// opened is the dataset that was last mounted or opened.
	opened string
	// syncOfDevice is the property sync of the last opened zvol, at that moment.
	syncOfDevice string
	// extra counts the calls of the pool that stand for a part of a command.
	extra int
}

func newFakeZFS(h *storage.Host) *fakeZFS {
	return &fakeZFS{
		ZFS: h.ZFS(), host: h, frozen: map[string]string{}, marked: map[string]string{}, unsynced: map[string]string{}, restored: map[*storage.Disk]string{},
	}
}

// gate counts as a call of the pool, and has no effect.
func (z *fakeZFS) gate(ctx context.Context) error {
	_, _, err := z.PeekAvailable(ctx, "")
	return err
}

func (z *fakeZFS) read(dataset string) string {
	file := filepath.Join(z.Content(dataset), "data")
	if disk := z.host.Disk(zfs.DevicePath(dataset)); disk != nil {
		if file = z.restored[disk]; file == "" {
			return string(disk.Data())
		}
	}
	content, _ := os.ReadFile(file) // an empty volume has no file
	return strings.TrimRight(string(content), "\x00")
}

func (z *fakeZFS) Sync(ctx context.Context, _ string) error {
	err := z.gate(ctx)
	if err == nil {
		clear(z.unsynced)
	}
	return err
}

func (z *fakeZFS) SnapshotEach(ctx context.Context, snapshots []string) (map[string]error, error) {
	clear(z.unsynced)
	for _, name := range snapshots {
		dataset, _, _ := zfs.CutSnapshot(name)
		z.frozen[name] = z.read(dataset)
	}
	return z.ZFS.SnapshotEach(ctx, snapshots)
}

func (z *fakeZFS) Effective(ctx context.Context, datasets, properties []string) (map[string]zfs.Dataset, error) {
	history, err := z.History(ctx, storage.Parent)
	states := map[string]zfs.Dataset{}
	for _, d := range history {
		states[d.Name] = d
	}
	if err == nil && slices.ContainsFunc(datasets, func(name string) bool { return states[name].Name == "" }) {
		err = zfs.ErrNotExist
	}
	for name := range states {
		if err == nil && name != storage.Parent && !strings.ContainsAny(name, "@#.") {
			states[name], err = z.effective(ctx, name, properties, states[name+"#"+record.BackupBookmark].Name != "")
		}
	}
	return states, err
}

func (z *fakeZFS) effective(ctx context.Context, name string, properties []string, hasBookmark bool) (zfs.Dataset, error) {
	z.extra++
	d, err := z.Get(ctx, name)
	text, isUnsynced := z.unsynced[name]
	if !isUnsynced {
		text = z.read(name)
	}
	values := map[string]zfs.Property{}
	for _, property := range properties {
		if value, ok := d.Value(property); ok {
			values[property] = zfs.Property{Value: value}
		} else if hasBookmark && property == "written#"+record.BackupBookmark {
			values[property] = zfs.Property{Value: map[bool]string{true: "0", false: "512"}[text == z.marked[name]]}
		}
	}
	return zfs.NewDataset(name, values), err
}

func (z *fakeZFS) SetEach(ctx context.Context, settings map[string]zfs.Setting) error {
	if err := z.gate(ctx); err != nil {
		return err
	}
	for name, s := range settings {
		if err := z.Put(name, s.Name, s.Value); err != nil && !errors.Is(err, zfs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func (z *fakeZFS) Bookmark(ctx context.Context, snapshot, name string) error {
	dataset, _, _ := zfs.CutSnapshot(snapshot)
	history, err := z.History(ctx, dataset)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(history, func(d zfs.Dataset) bool { return d.Name == dataset+"#"+name }) {
		return zfs.ErrExists
	}
	z.marked[dataset] = z.frozen[snapshot]
	return z.ZFS.Bookmark(snapshot, name)
}

func (z *fakeZFS) CloneReadOnly(ctx context.Context, snapshot, name string) error {
	return z.Clone(ctx, snapshot, zfs.Spec{Name: name, VolumeBytes: z.VolumeBytes(snapshot), Thin: true})
}

func (z *fakeZFS) MountAt(ctx context.Context, name, _ string) error {
	d, err := z.Get(ctx, name)
	if z.opened = name; err == nil && d.KeyMissing() {
		return zfs.ErrNoKey
	}
	return err
}

func (z *fakeZFS) OpenDevice(ctx context.Context, zvol string, flag int) (*os.File, error) {
	file := z.host.Dir(filepath.Base(zvol))
	if err := errors.Join(z.MountAt(ctx, zvol, ""), os.WriteFile(file, []byte(z.read(zvol)), 0o600)); err != nil {
		return nil, err
	}
	d, err := z.Lookup(ctx, zvol)
	if err != nil {
		return nil, err
	}
	z.extra++
	z.syncOfDevice, _ = d.Value("sync")
	z.restored[z.host.Disk(zfs.DevicePath(zvol))] = file
	return os.OpenFile(file, flag, 0)
}
