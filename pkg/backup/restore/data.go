package restore

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/backup/restic"
	"github.com/tarn-csi/tarn/pkg/backup/target"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// data copies the files or the image of a backup.
type data struct {
	zfs        ZFS
	repository target.Repository
	backup     catalog.Backup
	progress   restic.Progress
}

// writeTo fills an empty dataset. It reports whether an image has only zeros.
func (d data) writeTo(ctx context.Context, dataset string) (isBlank bool, err error) {
	if d.backup.Kind() == volume.Disk {
		return d.writeImage(ctx, dataset)
	}
	return false, d.writeFiles(ctx, dataset)
}

// writeFiles records the missing files on the dataset, so that no volume exists without that record.
func (d data) writeFiles(ctx context.Context, dataset string) error {
	missing := d.backup.Missing
	err := d.repository.RestoreFiles(ctx, d.backup.Data, func(dir string) error { return d.zfs.MountAt(ctx, dataset, dir) }, d.progress)
	if incomplete, ok := errors.AsType[*restic.IncompleteError](err); ok {
		missing, err = missing.Join(incomplete.Missing), nil
	}
	if err == nil && !missing.IsZero() {
		err = d.zfs.SetAll(ctx, dataset, []zfs.Setting{{Name: volume.PropMissing, Value: missing.String()}})
	}
	if err != nil {
		return err
	}
	return d.zfs.Sync(ctx, dataset) // the quota depends on the final size
}

func (d data) writeImage(ctx context.Context, zvol string) (isBlank bool, err error) {
	device, err := d.zfs.OpenDevice(ctx, zvol, os.O_WRONLY)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, device.Close()) }()
	w := &sparseWriter{to: device, checkpoint: func(offset int64) error {
		d.progress(offset)
		// This limits the dirty pages, for which an interruption would wait, and shows a full pool early.
		return unix.SyncFileRange(int(device.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WAIT_BEFORE|unix.SYNC_FILE_RANGE_WRITE)
	}}
	buffered := bufio.NewWriterSize(w, 1<<20)
	err = d.repository.Dump(ctx, d.backup.Data, restic.ImageName, buffered)
	if failure := errors.Join(buffered.Flush(), device.Sync()); failure != nil {
		return false, fmt.Errorf("cannot write the disk: %w: check the free space and the health of the pool", failure)
	}
	if err == nil && w.offset != d.backup.DataBytes {
		err = fmt.Errorf("the image has %d bytes instead of %d: run `tarn backup verify`", w.offset, d.backup.DataBytes)
	}
	return !w.hasData, err
}

const checkpointBytes = 32 << 20

var zeros [4096]byte

// sparseWriter skips zeros, so that a thin volume stays thin. The destination must read as zeros.
type sparseWriter struct {
	to io.WriterAt
	// checkpoint is called after each checkpointBytes.
	checkpoint func(offset int64) error
	offset     int64
	hasData    bool
}

func (w *sparseWriter) Write(p []byte) (int, error) {
	start, end := 0, 0 // the data that has yet to be written
	for block := range slices.Chunk(p, len(zeros)) {
		if bytes.Equal(block, zeros[:len(block)]) {
			if err := w.writeAt(p[start:end], start); err != nil {
				return start, err
			}
			start = end + len(block)
		}
		end += len(block)
	}
	if err := w.writeAt(p[start:], start); err != nil {
		return start, err
	}
	before := w.offset
	if w.offset += int64(len(p)); before/checkpointBytes != w.offset/checkpointBytes {
		return len(p), w.checkpoint(w.offset)
	}
	return len(p), nil
}

func (w *sparseWriter) writeAt(p []byte, at int) (err error) {
	if len(p) > 0 {
		w.hasData = true
		_, err = w.to.WriteAt(p, w.offset+int64(at))
	}
	return err
}
