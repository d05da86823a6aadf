package restore

import (
	"context"
	"io"
	"slices"
	"sync"

	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
	"github.com/tarn-csi/tarn/pkg/protect/backup/segment"
)

// writeSegments needs a buffer of chunkBytes for each shard. The disk must read as zeros, as each new zvol does. That
// includes a thick one, whose reservation allocates no blocks.
func (d data) writeSegments(ctx context.Context, disk io.WriterAt, buffer []byte) (hasData bool, err error) {
	free := make(chan []byte, segment.Shards)
	for part := range slices.Chunk(buffer, chunkBytes) {
		free <- part[:0]
	}
	var mu sync.Mutex
	var done int64
	write := func(offset int64, content io.Reader) error {
		w := &sparseWriter{to: disk, buffer: <-free, offset: offset, progress: func(int64) {}}
		defer func() { free <- w.buffer[:0] }()
		if _, err := io.Copy(w, content); err != nil && w.err == nil {
			return err
		}
		if err := w.flush(); err != nil {
			return writeError(err)
		}
		mu.Lock()
		defer mu.Unlock()
		if hasData, done = hasData || w.hasData, done+segment.Bytes; done%progressBytes == 0 {
			d.progress(min(done, d.backup.DataBytes))
		}
		return nil
	}
	if d.salvage == nil {
		err = d.repository.ReadSegments(ctx, d.backup.StoredSegments(), write)
		return hasData, err
	}
	lost, err := d.repository.SalvageSegments(ctx, d.backup.StoredSegments(), write)
	d.salvage.Lost = lost.Names(restic.LostCause)
	return hasData, err
}
