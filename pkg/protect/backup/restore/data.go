package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/gaps"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
	"github.com/tarn-csi/tarn/pkg/protect/backup/segment"
	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// data copies the files or the disk of a backup.
type data struct {
	zfs        ZFS
	repository target.Repository
	backup     catalog.Backup
	progress   restic.Progress
	// salvage can be nil.
	salvage *Salvage
}

// writeTo fills an empty dataset. It reports whether a disk has only zeros.
func (d data) writeTo(ctx context.Context, dataset string) (isBlank bool, err error) {
	if d.backup.Kind() == volume.Disk {
		return d.writeDisk(ctx, dataset)
	}
	if d.backup.Properties["compression"] == "off" {
		return false, d.writeUncompressed(ctx, dataset)
	}
	return false, d.writeFiles(ctx, dataset)
}

// writeUncompressed fills a filesystem that has compression=off. restic writes small holes as zeros, and ZFS turns
// zeros into holes only with compression (zfsprops(7)). The filesystem therefore has zle during the restore.
func (d data) writeUncompressed(ctx context.Context, dataset string) error {
	before, err := d.zfs.Get(ctx, dataset)
	if err != nil {
		return err
	}
	if err := d.zfs.SetAll(ctx, dataset, []zfs.Setting{{Name: "compression", Value: "zle"}}); err != nil {
		return err
	}
	if err := d.writeFiles(ctx, dataset); err != nil {
		return err
	}
	if _, isOwn := before.Own("compression"); !isOwn {
		return d.zfs.Inherit(ctx, dataset, "compression")
	}
	return d.zfs.SetAll(ctx, dataset, []zfs.Setting{{Name: "compression", Value: "off"}})
}

func (d data) writeFiles(ctx context.Context, dataset string) (err error) {
	mount := func(dir string) error { return d.zfs.MountAt(ctx, dataset, dir) }
	if d.salvage == nil {
		err = d.repository.RestoreFiles(ctx, d.backup.Data, mount, d.progress)
	} else {
		d.salvage.Lost, err = d.repository.SalvageFiles(ctx, d.backup.Data, d.salvage.Pieces, mount, d.progress)
	}
	missing := d.missing()
	if incomplete, ok := errors.AsType[*restic.IncompleteError](err); ok {
		missing, err = missing.Join(incomplete.Missing), nil
	}
	if err == nil {
		err = d.record(ctx, dataset, missing)
	}
	if err != nil {
		return err
	}
	return d.zfs.Sync(ctx, dataset) // the quota depends on the final size
}

func (d data) missing() volume.Missing {
	return volume.MissingOf(d.salvage.LostParts()).Join(d.backup.Missing)
}

// record names the missing data on the dataset, so that no volume exists without that record.
func (d data) record(ctx context.Context, dataset string, missing volume.Missing) error {
	if missing.IsZero() {
		return nil
	}
	return d.zfs.SetAll(ctx, dataset, []zfs.Setting{{Name: volume.PropMissing, Value: missing.String()}})
}

// writeDisk bypasses the page cache, whose writeback sends each page to the zvol by itself. Near a quota, ZFS accepts
// only a few writes in each transaction group (dsl_dir_tempreserve_impl), so a stopped restore would then wait
// for minutes until its dirty pages have failed.
func (d data) writeDisk(ctx context.Context, zvol string) (isBlank bool, err error) {
	device, err := d.zfs.OpenDevice(ctx, zvol, os.O_WRONLY|unix.O_DIRECT)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, device.Close()) }()
	// O_DIRECT needs aligned memory, and mmap returns whole pages.
	buffer, err := unix.Mmap(-1, 0, segment.Shards*chunkBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return false, fmt.Errorf("cannot allocate a buffer: %w", err)
	}
	defer func() { err = errors.Join(err, unix.Munmap(buffer)) }()

	write := d.writeImage
	if d.backup.HasSegments() {
		write = d.writeSegments
	}
	hasData, err := write(ctx, device, buffer)
	if err == nil {
		err = d.record(ctx, zvol, d.missing())
	}
	if err != nil {
		return false, err
	}
	// A node formats a blank disk, which would hide that its data is lost.
	return !hasData && d.missing().IsZero(), writeError(device.Sync())
}

func (d data) writeImage(ctx context.Context, disk io.WriterAt, buffer []byte) (hasData bool, err error) {
	w := &sparseWriter{to: disk, buffer: buffer[:0:chunkBytes], progress: d.progress}
	if d.salvage == nil {
		err = d.repository.ReadImage(ctx, d.backup.Data, d.backup.DataBytes, w)
	} else {
		var lost gaps.List
		lost, err = d.repository.SalvageImage(ctx, d.backup.Data, d.backup.DataBytes, d.salvage.Pieces, w)
		d.salvage.Lost = lost.Names(restic.LostCause)
	}
	if err != nil && w.err == nil {
		return false, err
	}
	err = w.flush()
	return w.hasData, writeError(err)
}

// writeError adds advice to an error of the disk. It returns nil for nil.
func writeError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("cannot write the disk: %w: check the free space and the health of the pool", err)
}
