package storage

import (
	"context"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// image is the contents of a disk at the time of a snapshot.
type image struct {
	fsType  string
	fsBytes int64
	data    []byte
}

func (d *Disk) image() image {
	d.mu.Lock()
	defer d.mu.Unlock()
	return image{fsType: d.fsType, fsBytes: d.fsBytes, data: d.content()}
}

func (d *Disk) load(i image) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fsType, d.fsBytes, d.data, d.file = i.fsType, i.fsBytes, slices.Clone(i.data), ""
}

// Snapshot implements controller.ZFS and saves the contents of the disks.
func (z ZFS) Snapshot(ctx context.Context, s zfs.SnapshotSpec) error {
	err := z.ZFS.Snapshot(ctx, s)
	if err == nil {
		z.host.keepImages(s.Names)
	}
	return err
}

// SnapshotEach implements controller.ZFS and saves the contents of the disks.
func (z ZFS) SnapshotEach(ctx context.Context, snapshots []string) (map[string]error, error) {
	failures, err := z.ZFS.SnapshotEach(ctx, snapshots)
	if err == nil {
		z.host.keepImages(slices.DeleteFunc(slices.Clone(snapshots), func(name string) bool { return failures[name] != nil }))
	}
	return failures, err
}

// Clone implements controller.ZFS.
func (z ZFS) Clone(ctx context.Context, snapshot string, s zfs.Spec) error {
	err := z.ZFS.Clone(ctx, snapshot, s)
	if err == nil && s.VolumeBytes > 0 {
		z.host.addDisk(s.Name, s.VolumeBytes)
		z.host.loadImage(snapshot, s.Name)
	}
	return err
}

// Copy implements controller.ZFS.
func (z ZFS) Copy(ctx context.Context, snapshot string, s zfs.Spec) error {
	err := z.ZFS.Copy(ctx, snapshot, s)
	if err == nil && s.VolumeBytes > 0 {
		z.host.addDisk(s.Name, s.VolumeBytes)
		z.host.loadImage(snapshot, s.Name)
	}
	return err
}

// Rollback implements controller.ZFS. A disk gets the contents and the size of the snapshot, even if
// an injected error hides the success.
func (z ZFS) Rollback(ctx context.Context, snapshot string) error {
	dataset, _, _ := zfs.CutSnapshot(snapshot)
	before := z.Rollbacks()
	err := z.ZFS.Rollback(ctx, snapshot)
	if z.Rollbacks() > before {
		z.host.loadImage(snapshot, dataset)
		z.host.resizeDisk(dataset, z.VolumeBytes(dataset))
	}
	return err
}

// DropCopy implements controller.ZFS.
func (z ZFS) DropCopy(ctx context.Context, dataset string) error {
	err := z.ZFS.DropCopy(ctx, dataset)
	if part := zfs.PartialName(dataset); err == nil && z.host.disk(part) {
		z.host.moveDisk(part, "")
	}
	return err
}

func (h *Host) keepImages(snapshots []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, full := range snapshots {
		dataset, _, _ := strings.Cut(full, "@")
		if d := h.disks[dataset]; d != nil {
			h.images[h.Pool.GUID(full)] = d.image()
		}
	}
}

func (h *Host) loadImage(snapshot, zvol string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if d := h.disks[zvol]; d != nil {
		d.load(h.images[h.Pool.GUID(snapshot)])
	}
}
